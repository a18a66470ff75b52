package master

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/test/must"
)

// A new master needs each file named by the configuration.
func TestBackupContainsFilesOfTheConfiguration(t *testing.T) {
	l, _ := newSecrets(t)
	c, dir := prod(), t.TempDir()
	c.APIServer.OIDC = &config.OIDC{}
	var named []string
	var name func(path string, v reflect.Value)
	name = func(path string, v reflect.Value) {
		switch {
		case v.Kind() == reflect.Pointer && !v.IsNil():
			name(path, v.Elem())
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				name(path+"."+v.Type().Field(i).Name, v.Field(i))
			}
		case v.Kind() == reflect.String && strings.HasSuffix(path, "File"):
			file := filepath.Join(dir, path)
			for _, place := range []string{file, l.Under(file)} { // the token's is below the root
				must.Do(t, errors.Join(os.MkdirAll(filepath.Dir(place), 0o700), os.WriteFile(place, []byte(path), 0o600)))
			}
			v.SetString(file)
			named = append(named, file)
		}
	}
	name("", reflect.ValueOf(c).Elem())
	if len(named) < 7 {
		t.Errorf("the configuration names only %v", named)
	}
	files := must.Get(BackupFiles(l, c))(t)
	for _, file := range named {
		if string(files[relative(file)]) != filepath.Base(file) {
			t.Errorf("a backup lacks %s", file)
		}
	}
}
