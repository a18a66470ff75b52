package vm

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
)

// Run runs a script as root, and returns its output, including stderr.
func (m *Machine) Run(ctx context.Context, script string) (string, error) {
	if err := m.logIn(ctx); err != nil {
		return "", fmt.Errorf("log in to the virtual machine: %w", err)
	}
	login := m.login
	defer context.AfterFunc(ctx, func() { _ = login.Close() })()
	session, err := login.NewSession()
	if err != nil {
		m.logOut()
		return "", fmt.Errorf("virtual machine: %w", err)
	}
	defer session.Close()
	session.Stdin = strings.NewReader("{\n" + script + "\n} </dev/null\n")
	out, err := session.CombinedOutput("sudo bash -e")
	if err != nil {
		err = fmt.Errorf("virtual machine: %w\n%s", err, out)
	}
	return strings.TrimSpace(string(out)), err
}

func (m *Machine) logIn(ctx context.Context) error {
	if m.login != nil {
		return nil
	}
	key, err := m.Key()
	if err != nil {
		return err
	}
	signer, err := ssh.ParsePrivateKey(key)
	if err != nil {
		return err
	}
	address := netip.AddrPortFrom(Address(), 22).String()
	dial, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	conn, err := m.lab.DialContext(dial, "tcp", address)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	c, channels, requests, err := ssh.NewClientConn(conn, address, &ssh.ClientConfig{
		User: User, Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)},
		HostKeyCallback: ssh.InsecureIgnoreHostKey(), // the lab's network is sealed
	})
	if err == nil {
		m.login = ssh.NewClient(c, channels, requests)
	}
	return err
}

func (m *Machine) logOut() {
	if m.login != nil {
		_ = m.login.Close()
		m.login = nil
	}
}
