package preflight

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// distribution has the variables of /etc/os-release, which decide the commands in fixes.
type distribution map[string]string

func parseOSRelease(text string) distribution {
	d := distribution{}
	for line := range strings.Lines(text) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok {
			d[key] = strings.Trim(value, `"'`)
		}
	}
	return d
}

// like reports whether the distribution has one of the IDs, or derives from one that has.
func (d distribution) like(ids ...string) bool {
	return slices.ContainsFunc(strings.Fields(d["ID"]+" "+d["ID_LIKE"]), func(id string) bool { return slices.Contains(ids, id) })
}

// installModules returns how to get the less common modules of the running kernel. The command names its
// release, because the package of a newer kernel would be of no use.
func (d distribution) installModules() string {
	switch {
	case d.like("rhel", "fedora"):
		return "dnf install kernel-modules-extra-$(uname -r); if there is none: dnf install kernel kernel-modules-extra, and reboot"
	case d.like("ubuntu"):
		return "apt-get install linux-modules-extra-$(uname -r)"
	case d.like("suse"):
		return "zypper install kernel-default, in place of kernel-default-base, and reboot"
	}
	return "install the distribution's standard kernel with its modules, and reboot"
}

var codename = regexp.MustCompile(`^[a-z]+$`)

// addContainerd returns how to add Docker's repository, whose package containerd.io is a current containerd.
func (d distribution) addContainerd() string {
	const (
		docker = "https://download.docker.com/linux/"
		dnf    = "curl -fsSLo /etc/yum.repos.d/docker-ce.repo " + docker + "%s/docker-ce.repo"
		apt    = "curl -fsSL --create-dirs -o /etc/apt/keyrings/docker.asc " + docker + "%[1]s/gpg && " +
			"echo 'deb [signed-by=/etc/apt/keyrings/docker.asc] " + docker + "%[1]s %[2]s stable' >/etc/apt/sources.list.d/docker.list"
	)
	release := cmp.Or(d["UBUNTU_CODENAME"], d["VERSION_CODENAME"])
	switch {
	case d["ID"] == "rhel", d["ID"] == "fedora":
		return fmt.Sprintf(dnf, d["ID"])
	case d.like("rhel", "centos"), d["ID"] == "ol":
		return fmt.Sprintf(dnf, "centos")
	case d.like("ubuntu") && codename.MatchString(release):
		return fmt.Sprintf(apt, "ubuntu", release)
	case d.like("debian") && codename.MatchString(release):
		return fmt.Sprintf(apt, "debian", release)
	}
	return "see https://docs.docker.com/engine/install/"
}

// reason matches the lines in which apt and dnf say why they cannot install something.
var reason = regexp.MustCompile(`Depends:|Conflicts:|Breaks:|but it is not|^- |^(E|Error): \S|^W: Failed to fetch`)

// Unresolved returns the finding for a machine whose apt or dnf cannot install the packages. It takes the
// machine's /etc/os-release, and the output of that program.
func Unresolved(osRelease, output string) Finding {
	var reasons []string
	last := ""
	for line := range strings.Lines(output) {
		line = strings.Join(strings.Fields(line), " ")
		last = cmp.Or(line, last)
		if reason.MatchString(line) && len(reasons) < 4 {
			reasons = append(reasons, strings.TrimPrefix(line, "- "))
		}
	}
	why := cmp.Or(strings.Join(reasons, "; "), last)
	d, fix := parseOSRelease(osRelease), "make the machine's repositories work: apt-get update shows what fails"
	if d.like("rhel", "fedora") {
		fix = "make the machine's repositories work: dnf makecache shows what fails"
	}
	if strings.Contains(why, "containerd") && !strings.Contains(output, "W: Failed to fetch") {
		fix = "add a repository with containerd 1.6 or newer, such as Docker's: " + d.addContainerd()
	}
	return Finding{Check: CheckPackages, Level: Error, Problem: "the packages cannot be installed: " + why, Fix: fix}
}
