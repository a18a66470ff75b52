package kubemirror

import (
	"bytes"
	"debug/buildinfo"
	"errors"
	"runtime/debug"
	"strings"
)

// asOfficial gives a program that kube/go.mod has built the build information that it has if it is built in
// Kubernetes' workspace: Kubernetes' own modules have no version, and none has a checksum. A real build in
// a workspace would compile everything again, because go's cache goes by the modules' versions.
func asOfficial(program []byte) error {
	info, err := buildinfo.Read(bytes.NewReader(program))
	if err != nil {
		return err
	}
	info.GoVersion = "" // it is stored elsewhere
	before := []byte(info.String())
	info.Main = debug.Module{Path: info.Main.Path, Version: "(devel)"}
	for _, m := range info.Deps {
		if m.Sum = ""; m.Replace != nil && strings.HasPrefix(m.Path, "k8s.io/") {
			m.Version, m.Replace = "(devel)", nil
		}
	}
	after := []byte(info.String())
	if len(after) > len(before) || !bytes.Contains(program, before) {
		return errors.New("its build information cannot be replaced")
	}
	after = append(after, bytes.Repeat([]byte("\n"), len(before)-len(after))...) // nothing may move
	copy(program, bytes.ReplaceAll(program, before, after))
	return nil
}
