package testrestore

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/test/must"
)

func TestKeyMutants(t *testing.T) {
	type opener func(k *keyring, value []byte) error
	open := func(k *keyring, value []byte) error {
		_, err := k.open("secrets/default/s", []byte(secretKey), value)
		return err
	}
	// judge returns the keys about which f is wrong.
	judge := func(f opener) string {
		right, wrong := provided("aescbc", "key1", 0), provided("aescbc", "key1", 1)
		for resources, readable := range map[string]bool{
			encryption("secrets", right): true, encryption("secrets", wrong): false, encryption("secrets", wrong, right): true,
			encryption("secrets", wrong) + encryption("configmaps", right): false,
		} {
			k := must.Get(parseKeyring([]byte("resources:\n" + resources)))(t)
			if (f(k, []byte(sealed(t, "aescbc", "key1", 0))) == nil) != readable {
				return resources
			}
		}
		return ""
	}
	if wrong := judge(open); wrong != "" {
		t.Errorf("the rule is wrong about\n%s", wrong)
	}
	for name, mutant := range map[string]opener{
		"a key with the right name is right": func(k *keyring, value []byte) error {
			if err := open(k, value); !errors.Is(err, errWrongKey) {
				return err
			}
			return nil
		},
		"only the first key is tried":  func(k *keyring, value []byte) error { return open(&keyring{secrets: k.secrets[:1]}, value) },
		"any resource's key is enough": func(k *keyring, value []byte) error { return open(&keyring{secrets: k.all}, value) },
	} {
		if judge(mutant) == "" {
			t.Errorf("not caught: %s", name)
		}
	}
}
