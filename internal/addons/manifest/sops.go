package manifest

import (
	"errors"
	"strings"
)

// ErrEncrypted is returned for a file that SOPS has encrypted.
var ErrEncrypted = errors.New("SOPS has encrypted it, and hactl would apply the ciphertext: " +
	"save the output of sops --decrypt outside version control, and name that file instead")

// Encrypted reports whether SOPS has encrypted a document, or some of its values.
func Encrypted(document map[string]any) bool {
	metadata, _ := document["sops"].(map[string]any)
	mac, _ := metadata["mac"].(string)
	return isCiphertext(mac)
}

func isCiphertext(value string) bool { return strings.HasPrefix(value, "ENC[") }

// readable reports whether an object can be applied without decrypting it, and otherwise records the fault. A custom
// resource may be meant for a controller that decrypts it: the API server knows whether its type has the field sops.
func (r *reader) readable(o Object) bool {
	switch group := o.GroupVersionKind().Group; {
	case !Encrypted(o.Object):
	case strings.Contains(group, ".") && !strings.HasSuffix(group, ".k8s.io") && !isCiphertext(o.GetKind()) && !isCiphertext(o.GetName()):
		r.warn(o.Fault("sops", "SOPS has encrypted it, which only works if its controller decrypts it"))
	default:
		r.fault(o.File, o.Line, "%v", ErrEncrypted)
		return false
	}
	return true
}
