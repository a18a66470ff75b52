package master

import (
	"cmp"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/config/layout"
)

// Copy is a file of the administrator's machine, as the machines get it.
type Copy struct {
	Source  string // its path there
	Content []byte
}

// CopyNamed reads the masters' files that c names by relative paths, which begin at dir, and the files that these name
// in that way. It returns them by their paths on a master, and writes those paths into c.
//
// A copy's path follows from its content. So a changed file is a changed setting: the masters take it one at a time,
// and no running program sees it earlier.
func CopyNamed(c *config.Cluster, dir string) (map[string]Copy, error) {
	k := copier{cluster: c.Name, copies: map[string]Copy{}}
	for _, f := range c.MastersFiles() {
		*f.Path = k.copy(f.Name, *f.Path, dir, nil)
	}
	flags := func(component string, args map[string]string) {
		for _, flag := range slices.Sorted(maps.Keys(args)) {
			args[flag] = editFlag(flag, args[flag], func(path string) string {
				if isFromRoot(path, dir) {
					return path
				}
				return k.copy(component+".extraArgs."+flag, path, dir, nil)
			})
		}
	}
	flags("apiServer", c.APIServer.ExtraArgs)
	for _, s := range c.Singletons {
		flags(s.Name, s.ExtraArgs)
	}
	return k.copies, errors.Join(k.faults...)
}

var systemDir = regexp.MustCompile(`^(etc|opt|root|run|srv|usr|var)/`)

// isFromRoot reports whether a flag's path only lacks its first slash. That works, since the units run in /.
func isFromRoot(path, dir string) bool {
	_, err := os.Stat(filepath.Join(dir, path))
	return systemDir.MatchString(path) && errors.Is(err, fs.ErrNotExist)
}

type copier struct {
	cluster string
	copies  map[string]Copy
	faults  []error
}

var oddCharacters = regexp.MustCompile(`[^\w.-]`)

// copy returns the path of a file on the masters. The field names the first of through, and each of those the next.
func (k *copier) copy(field, path, dir string, through []string) string {
	if filepath.IsAbs(path) {
		return path
	}
	source := config.AtDesk(path, dir)
	content, err := os.ReadFile(source)
	if slices.Contains(through, source) {
		err = fmt.Errorf("%s names itself", source)
	}
	if err == nil {
		content, err = k.copyInner(field, content, append(through, source))
	}
	// Every user of a master sees the path, so the digest must be too slow for guessing a password.
	digest, digestErr := pbkdf2.Key(sha256.New, string(content), []byte("hactl apply, cluster "+k.cluster), 200_000, 16)
	if err = cmp.Or(err, digestErr); err != nil {
		k.faults = append(k.faults, fmt.Errorf("%s: %w", strings.Join(append([]string{field}, through...), ": "), err))
		return path
	}
	name := fmt.Sprintf("%.5x-%s", digest, oddCharacters.ReplaceAllString(filepath.Base(source), "_"))
	path = filepath.Join(layout.Layout{}.MastersCopies(), oddCharacters.ReplaceAllString(field, "_"), name)
	k.copies[path] = Copy{source, content}
	return path
}

// copyInner copies the files that the last of through names. It returns that file's content with their new paths.
func (k *copier) copyInner(field string, content []byte, through []string) ([]byte, error) {
	var doc any
	_ = yaml.Unmarshal(content, &doc) // other formats name no files
	edited := false
	walkKeys("", doc, func(parent, key string, in map[string]any) {
		if path, _ := in[key].(string); path != "" && namesFile(parent, key) && !filepath.IsAbs(path) {
			in[key], edited = k.copy(field, path, filepath.Dir(through[len(through)-1]), through), true
		}
	})
	if !edited {
		return content, nil
	}
	return yaml.Marshal(doc)
}
