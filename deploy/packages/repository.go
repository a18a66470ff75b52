package main

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

//go:embed install.sh
var installTemplate string

// plainURL matches what means the same in a script, in apt's sources and in dnf's. install.sh has the
// same characters.
var plainURL = regexp.MustCompile(`^https?://[A-Za-z0-9][A-Za-z0-9._~:/+-]*$`)

// checkRepository reports all mistakes in the options for repositories.
func (o options) checkRepository() error {
	if !o.release && o.key == "" && o.url == "" {
		return nil
	}
	var errs []error
	if o.key == "" {
		errs = append(errs, errors.New("no key to sign the repositories with: give -key FINGERPRINT, from gpg --list-secret-keys"))
	}
	if !plainURL.MatchString(o.url) {
		errs = append(errs, fmt.Errorf("-url is %q: want the address at which the repositories will be served, such as "+
			"https://packages.example.com/hactl, of letters, digits and ._~:/+-", o.url))
	}
	if !slices.Contains(o.formats, "deb") && !slices.Contains(o.formats, "rpm") {
		errs = append(errs, errors.New("a repository needs deb or rpm in -formats"))
	}
	return errors.Join(errs...)
}

// repository writes the folder that a web server serves. Only gpg handles the secret key.
//
//	install.sh  hactl.asc
//	deb/dists/stable/InRelease       signed; has the sums of the indexes, which have those of deb/pool
//	rpm/repodata/repomd.xml.asc      the same for rpm/*.rpm, each of which is also signed
type repository struct {
	options
	fingerprint string
	public      []byte // armored
}

// newRepository checks that the programs are installed, and that the key can sign.
func newRepository(ctx context.Context, o options) (*repository, error) {
	for _, p := range []struct{ program, format, debian string }{
		{"gpg", "", "gpg"}, {"apt-ftparchive", "deb", "apt-utils"}, {"rpmsign", "rpm", "rpm"}, {"createrepo_c", "rpm", "createrepo-c"},
	} {
		if _, err := exec.LookPath(p.program); err != nil && (p.format == "" || slices.Contains(o.formats, p.format)) {
			return nil, fmt.Errorf("%w; on Debian: apt install %s", err, p.debian)
		}
	}
	listed, err := tool(ctx, "", nil, "gpg", "--batch", "--with-colons", "--list-secret-keys", "--", o.key)
	if err != nil {
		return nil, fmt.Errorf("find the secret key %q (gpg --list-secret-keys shows yours): %w", o.key, err)
	}
	found := fingerprints(string(listed))
	if len(found) != 1 {
		return nil, fmt.Errorf("%q names %d secret keys: give one fingerprint of %q", o.key, len(found), found)
	}
	r := &repository{options: o, fingerprint: found[0]}
	if _, err := r.sign(ctx, "--detach-sign", nil); err != nil {
		return nil, fmt.Errorf("sign with the key %s: %w", r.fingerprint, err)
	}
	r.public, err = tool(ctx, "", nil, "gpg", "--batch", "--armor", "--no-comments", "--export-options", "export-minimal", "--export", r.fingerprint)
	return r, err
}

// fingerprints returns those of the primary keys in the output of gpg --with-colons.
func fingerprints(listed string) (all []string) {
	previous := ""
	for line := range strings.Lines(listed) {
		fields := strings.Split(line, ":")
		if previous == "sec" && fields[0] == "fpr" && len(fields) > 9 {
			all = append(all, fields[9])
		}
		previous = fields[0]
	}
	return all
}

// tool runs a program in dir, and returns its stdout.
func tool(ctx context.Context, dir string, stdin []byte, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	var said bytes.Buffer
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, bytes.NewReader(stdin), &said
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", args[0], err, bytes.TrimSpace(said.Bytes()))
	}
	return out, nil
}

func (r *repository) sign(ctx context.Context, how string, data []byte) ([]byte, error) {
	return tool(ctx, "", data, "gpg", "--armor", "--digest-algo", "SHA512", "--local-user", r.fingerprint, how)
}

// write replaces the folder "repository" by one with the packages among made. It takes nothing over
// from the old one, which may have packages that were never meant for this key.
func (r *repository) write(ctx context.Context, made []string) error {
	final := filepath.Join(r.out, "repository")
	dir := final + ".new"
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := r.apt(ctx, filepath.Join(dir, "deb"), made); err != nil {
		return fmt.Errorf("the apt repository: %w", err)
	}
	if err := r.rpm(ctx, filepath.Join(dir, "rpm"), made); err != nil {
		return fmt.Errorf("the rpm repository: %w", err)
	}
	if err := errors.Join(write(filepath.Join(dir, "hactl.asc"), r.public), write(filepath.Join(dir, "install.sh"), []byte(r.script()))); err != nil {
		return err
	}
	if err := errors.Join(publicModes(dir), os.RemoveAll(final)); err != nil {
		return err
	}
	if err := os.Rename(dir, final); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "packages: %s, signed with %s, is to be served at %s\n", final, r.fingerprint, r.url)
	return nil
}

// publicModes lets a web server read dir, whatever the umask is.
func publicModes(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return os.Chmod(path, 0o755)
		}
		return os.Chmod(path, 0o644)
	})
}

// script returns install.sh.
func (r *repository) script() string {
	return strings.NewReplacer("@URL@", r.url, "@FINGERPRINT@", r.fingerprint, "@KEY@", string(bytes.TrimSpace(r.public))).Replace(installTemplate)
}

// copyTo copies the files among made that have an extension to dir, and returns the paths of the copies.
func (r *repository) copyTo(dir, extension string, made []string) (copies []string, err error) {
	for _, name := range made {
		if filepath.Ext(name) != extension {
			continue
		}
		data, err := os.ReadFile(filepath.Join(r.out, name))
		if err != nil {
			return nil, err
		}
		if err := write(filepath.Join(dir, name), data); err != nil {
			return nil, err
		}
		copies = append(copies, filepath.Join(dir, name))
	}
	return copies, nil
}

func (r *repository) apt(ctx context.Context, dir string, made []string) error {
	if copies, err := r.copyTo(filepath.Join(dir, "pool"), ".deb", made); err != nil || len(copies) == 0 {
		return err
	}
	suite := filepath.Join(dir, "dists", "stable")
	arches := slices.DeleteFunc(slices.Clone(r.arches), func(arch string) bool { return strings.HasPrefix(arch, darwin) })
	for _, arch := range arches {
		index, err := tool(ctx, dir, nil, "apt-ftparchive", "--arch", arch, "packages", "pool")
		if err != nil {
			return err
		}
		if err := write(filepath.Join(suite, "main", "binary-"+arch, "Packages"), index); err != nil {
			return err
		}
	}
	args := []string{"apt-ftparchive"}
	for _, field := range []string{"Origin=hactl", "Label=hactl", "Suite=stable", "Codename=stable", "Components=main", "Architectures=" + strings.Join(arches, " ")} {
		args = append(args, "-o", "APT::FTPArchive::Release::"+field)
	}
	release, err := tool(ctx, suite, nil, append(args, "release", ".")...)
	if err != nil {
		return err
	}
	signed, err := r.sign(ctx, "--clearsign", release)
	if err != nil {
		return err
	}
	return write(filepath.Join(suite, "InRelease"), signed)
}

// rpm signs copies, so that the packages in the folder above stay reproducible.
func (r *repository) rpm(ctx context.Context, dir string, made []string) error {
	copies, err := r.copyTo(dir, ".rpm", made)
	if err != nil || len(copies) == 0 {
		return err
	}
	gpg, err := exec.LookPath("gpg") // rpm's default may be a gpg2 that is not installed
	if err != nil {
		return err
	}
	args := []string{"rpmsign", "--define", "__gpg " + gpg, "--define", "_gpg_name " + r.fingerprint, "--define", "_gpg_digest_algo sha512", "--addsign"}
	if _, err := tool(ctx, dir, nil, append(args, copies...)...); err != nil {
		return err
	}
	if _, err := tool(ctx, dir, nil, "createrepo_c", "--no-database", "--general-compress-type", "gz", "."); err != nil {
		return err
	}
	path := filepath.Join(dir, "repodata", "repomd.xml")
	index, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	signature, err := r.sign(ctx, "--detach-sign", index)
	if err != nil {
		return err
	}
	return write(path+".asc", signature)
}
