package event

import (
	"errors"
	"net/netip"
	"os"
	"os/user"
	"strings"

	"github.com/hactl/hactl/internal/base/plain"
)

// Person is who typed a command: the user behind sudo, or else who logged in, or else who owns
// this process; and from where, if many people share that user.
func Person(getenv func(string) string) string {
	for _, name := range []string{getenv("SUDO_USER"), getenv("DOAS_USER")} {
		if name != "" {
			return plain.Text(name)
		}
	}
	name := "unknown"
	if u, err := loggedIn(); err == nil {
		name = u.Username
	} else if u, err := user.Current(); err == nil {
		name = u.Username
	}
	from, _, _ := strings.Cut(getenv("SSH_CONNECTION"), " ")
	if a, err := netip.ParseAddr(from); err == nil && name == "root" {
		name += " from " + a.String()
	}
	return name
}

// loggedIn is the user that the kernel records for audits, which sudo and su do not change.
func loggedIn() (*user.User, error) {
	uid, err := os.ReadFile("/proc/self/loginuid")
	if err != nil {
		return nil, err
	}
	if string(uid) == "4294967295" {
		return nil, errors.New("nobody has logged in")
	}
	return user.LookupId(string(uid))
}
