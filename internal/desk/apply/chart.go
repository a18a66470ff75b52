package apply

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/addons/manifest"
	"github.com/hactl/hactl/internal/base/ondisk"
	"github.com/hactl/hactl/internal/config"
	"github.com/hactl/hactl/internal/desk/helm"
)

// The ways in which helm names charts and versions.
var (
	chartPath       = regexp.MustCompile(`^[./~]|^[^:]*\.tgz$`)
	chartInRepo     = regexp.MustCompile(`^[^/:]+/[^/:@\s]+$`)
	chartInRegistry = regexp.MustCompile(`^oci://[^/@\s]+(?:/[a-z0-9][a-z0-9._-]*)+(?::([\w.+-]+))?(@sha256:[0-9a-f]{64})?$`)
	downloadURL     = regexp.MustCompile(`\?|/\d+(/|$)|/download`)
	chartArchive    = regexp.MustCompile(`(?:-v?(\d+\.\d+\.\d+)[^/]*)?\.(?:tgz|tar\.gz)\b`)
	exactVersion    = regexp.MustCompile(`^v?\d+\.\d+\.\d+\S*$`)
	singleVersion   = regexp.MustCompile(`^=? *v?\d+\.\d+\.\d+(?:[-+_][\w.+-]*)?$`)
	versionOrRange  = regexp.MustCompile(`^[v=<>~^! ]*[\dxX*]`)
	// constraint matches at least all that helm can look up in a repository or a registry.
	constraint = regexp.MustCompile(`^` + operator + `*` + oneVersion + `(?:` + operator + `+` + oneVersion + `)*` + operator + `*$`)
	// noChart matches Artifact Hub's pages, directories on GitHub and GitLab, and GitLab's chart repositories.
	noChart = regexp.MustCompile(`^https?://(?:artifacthub\.io/packages/|github\.com/[^/]+/[^/]+/tree/|.*/-/tree/|` +
		`.*/api/v4/projects/[^/]+/packages/helm/[^/]+/?$)`)
)

const (
	operator   = `[\s,|=<>~^!-]`
	oneVersion = `v?[\dxX*]+(?:\.[\dxX*]+){0,2}(?:[-+_][\w.+-]*)?`
)

// findChart returns helm's argument for a chart: its absolute path on this machine, or what helm downloads. Errors begin with field.
func findChart(field, chart, version, dir string) (string, error) {
	path := config.AtDesk(chart, dir)
	switch info, err := os.Stat(path); {
	case err == nil && !isMereNamesake(chart, version, path):
		absolute, err := filepath.Abs(path)
		return absolute, cmp.Or(err, checkLocalChart(field, path, version, info.IsDir()))
	case chartPath.MatchString(chart):
		return "", fmt.Errorf("%s: %w", field, err)
	case version == "" && !strings.Contains(chart, ":"):
		return "", fmt.Errorf("%s: %w; to download a chart, write REPO/NAME or oci://REGISTRY/NAME, and set version", field, err)
	}
	return chart, checkRemoteChart(field, chart, version)
}

// looksRemote reports whether an entry has the form of a repository's chart.
func looksRemote(chart, version string) bool {
	return version != "" && chartInRepo.MatchString(chart) && !chartPath.MatchString(chart)
}

// isMereNamesake reports whether a path has the name of a repository's chart, but is no chart, such as a directory of values.
func isMereNamesake(chart, version, path string) bool {
	return looksRemote(chart, version) && !ondisk.Exists(filepath.Join(path, "Chart.yaml"))
}

// doubtOfChart returns why an entry may not get the same chart each time, or on each machine; empty: there is no doubt.
func doubtOfChart(chart, version, dir string) string {
	found, err := findChart("", chart, version, dir)
	oci := chartInRegistry.FindStringSubmatch(chart)
	switch isLocal := filepath.IsAbs(found); {
	case chart == "" || err != nil:
	case isLocal && looksRemote(chart, version):
		return fmt.Sprintf("%s is a directory beside this file, so no repository is asked: write ./%[1]s, or move the directory", chart)
	case isLocal, oci != nil && oci[1]+oci[2] != "", oci == nil && strings.Contains(chart, "://"): // helm looks up no version
	case !singleVersion.MatchString(version):
		return fmt.Sprintf("version %s is a range, so any run may get another chart: write one version, such as 1.2.3", version)
	}
	return ""
}

func checkLocalChart(field, path, version string, isDir bool) error {
	var own struct{ Version string }
	if isDir {
		text, err := os.ReadFile(filepath.Join(path, "Chart.yaml"))
		if err != nil {
			return fmt.Errorf("%s: %w; for plain manifests, write files: instead", field, err)
		}
		_ = yaml.Unmarshal(text, &own) // helm says what else is wrong with a chart
		_, err = helm.ReadValues(filepath.Join(path, "values.yaml"))
		if errors.Is(err, manifest.ErrEncrypted) {
			return fmt.Errorf("%s: %w", field, err)
		}
	}
	if version != "" && version != own.Version && !strings.HasSuffix(path, "-"+version+".tgz") {
		return fmt.Errorf("version: %s is on this machine, and has its own: leave version out", path)
	}
	return nil
}

// checkRemoteChart refuses what helm could not download, or not in that version. It does not quote a URL, which may have a password.
func checkRemoteChart(field, chart, version string) error {
	const (
		forms = "write a path, oci://REGISTRY/NAME in lower case, the URL of a .tgz, or REPO/NAME after helm repo add REPO URL"
		other = "version: it is %s, but the chart names %s: leave version out, or make them the same"
	)
	scheme, _, isURL := strings.Cut(chart, "://")
	oci, archive := chartInRegistry.FindStringSubmatch(chart), chartArchive.FindStringSubmatch(chart)
	web := scheme == "http" || scheme == "https"
	namesVersion := version != "" && strings.Contains(chart, version)
	looksUpVersion := oci != nil || !isURL // helm looks up no version for another URL
	switch {
	case scheme == "oci" && oci == nil, scheme == "file", !isURL && !chartInRepo.MatchString(chart):
		return errors.New(field + ": helm would not find it: " + forms)
	case oci != nil && oci[1] != "" && version != "" && oci[1] != version:
		return fmt.Errorf(other, version, oci[1])
	case web && archive != nil && exactVersion.MatchString(version) && !strings.HasPrefix(strings.TrimPrefix(version, "v"), archive[1]): // helm would ignore it
		return fmt.Errorf(other, version, archive[1])
	case oci != nil && oci[2] != "", oci != nil && versionOrRange.MatchString(oci[1]), isURL && archive != nil:
	case noChart.MatchString(chart), web && !downloadURL.MatchString(chart) && !namesVersion:
		return errors.New(field + ": this URL is that of a repository or a web page: " + forms)
	case !versionOrRange.MatchString(version):
		return errors.New("version: a chart that is downloaded needs its version, such as 1.2.3, so that every run gets the same one")
	case looksUpVersion && !constraint.MatchString(version):
		return fmt.Errorf("version: helm cannot read %q: write a version such as 1.2.3, or a range such as ^1.2", version)
	}
	return nil
}
