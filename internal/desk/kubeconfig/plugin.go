package kubeconfig

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientauth "k8s.io/client-go/pkg/apis/clientauthentication/v1"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
)

// Command is hactl's hidden command that calls Run. Users' files name it, so it must stay.
const Command = "__kubeconfig"

const (
	credentialVersion = "client.authentication.k8s.io/v1"
	// lease is how long a client may go without running the plugin. It must be shorter than idleLimit, so
	// that no client counts on a forwarder that has left. A killed forwarder is missing for at most this long.
	lease     = time.Minute
	idleLimit = 5 * time.Minute
)

// Run is the credential plugin, with the arguments "credential FILE", and the forwarder that the plugin
// starts, with "forward FILE".
func Run(ctx context.Context, args []string, getenv func(string) string, stdout io.Writer) error {
	switch {
	case len(args) == 2 && args[0] == "credential":
		return credential(ctx, args[1], getenv, stdout)
	case len(args) == 2 && args[0] == "forward":
		socket := os.NewFile(3, "the plugin's socket")
		l, err := net.FileListener(socket)
		if err != nil {
			return exitcode.Errorf(exitcode.Usage, "only the credential plugin starts the forwarder: %w", err)
		}
		_ = socket.Close() // l has a copy, which ssh does not inherit
		(&forwarder{path: args[1], idle: idleLimit}).run(ctx, l)
		return nil
	}
	return exitcode.Errorf(exitcode.Usage, "%s is for kubectl, which runs it as the kubeconfig says", Command).WithHint("hactl kubeconfig --help")
}

// credential prints the file's certificate and key, once a forwarder listens where the client will connect.
func credential(ctx context.Context, path string, getenv func(string) string, stdout io.Writer) error {
	f, s, err := load(path)
	if err != nil {
		return err
	}
	k := s.credentials(f)
	pair, err := tls.X509KeyPair(k.Cert, k.Key)
	if err == nil && time.Now().After(pair.Leaf.NotAfter) {
		err = fmt.Errorf("it expired at %s", pair.Leaf.NotAfter.Format(time.RFC3339))
	}
	if err != nil {
		return exitcode.Errorf(exitcode.Failed, "the client certificate in %s: %w", path, err).
			WithHint("hactl apply; or hactl kubeconfig --write %s, with your --user and --group if you have them", plain.Word(path))
	}
	server := forwarderURL(f, s)
	var asked clientauth.ExecCredential // the client may have a copy of the file, or --server
	if json.Unmarshal([]byte(getenv("KUBERNETES_EXEC_INFO")), &asked) == nil && asked.Spec.Cluster != nil {
		server = cmp.Or(asked.Spec.Cluster.Server, server)
	}
	if address := loopback(server); address != "" {
		switch err := ensure(ctx, address, path); {
		case errors.Is(err, errTaken):
			name := s.Cluster
			if f.Clusters[s.viaSSH()] != nil {
				name = s.viaSSH()
			}
			return exitcode.Errorf(exitcode.Failed, "start the forwarder of %s: %w", s.Cluster, err).
				WithHint("kubectl config set-cluster %s --server https://%s", name, freeAddress(path))
		case err != nil:
			return err
		}
	}
	return json.NewEncoder(stdout).Encode(clientauth.ExecCredential{
		APIVersion: credentialVersion, Kind: "ExecCredential",
		Status: &clientauth.ExecCredentialStatus{
			ClientCertificateData: string(k.Cert), ClientKeyData: string(k.Key), ExpirationTimestamp: &metav1.Time{Time: time.Now().Add(lease)},
		},
	})
}

// ensure returns nil when the file's forwarder listens at address, and reaches a master. Of plugins that
// run simultaneously, one gets the port, and the others' greetings wait in its queue.
func ensure(ctx context.Context, address, path string) (err error) {
	for range 3 { // a forwarder may be leaving just now
		if err := start(address, path); err != nil && !errors.Is(err, syscall.EADDRINUSE) {
			return fmt.Errorf("start the forwarder: %w", err)
		}
		var a answer
		switch a, err = greet(ctx, address, path); {
		case err == nil && a.Error != "":
			return exitcode.Errorf(exitcode.Unreachable, "%s", plain.Text(a.Error)).WithHint("hactl status")
		case err == nil || ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, os.ErrDeadlineExceeded):
			return fmt.Errorf("%s: %w", address, errTaken)
		}
	}
	return fmt.Errorf("%s: %w", address, errTaken)
}

// start opens the port, and leaves it to a process that outlives this process and its terminal.
func start(address, path string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	defer l.Close()
	socket, err := l.(*net.TCPListener).File()
	if err != nil {
		return err
	}
	defer socket.Close()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, Command, "forward", path) // without our output, whose end the client waits for
	cmd.Dir, cmd.ExtraFiles, cmd.SysProcAttr = "/", []*os.File{socket}, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	return cmd.Process.Release()
}

// greeting is what the plugin sends instead of a TLS handshake. It is no secret: TLS protects the clients
// from a listener that only pretends to be the forwarder.
func greeting(path string) string { return fmt.Sprintf("hactl %x\r\n", sha256.Sum256([]byte(path))) }

// answer is the forwarder's reply to its own file's greeting.
type answer struct {
	Forwarder int    `json:"forwarder"`       // its process ID
	Error     string `json:"error,omitempty"` // why it reaches no master
}

func greet(ctx context.Context, address, path string) (a answer, err error) {
	const limit = pickLimit + 10*time.Second
	conn, err := (&net.Dialer{Timeout: limit}).DialContext(ctx, "tcp", address)
	if err != nil {
		return a, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_ = conn.SetDeadline(time.Now().Add(limit))
	if _, err := io.WriteString(conn, greeting(path)); err != nil {
		return a, err
	}
	line, err := bufio.NewReader(io.LimitReader(conn, 64<<10)).ReadBytes('\n')
	isForwarder := err == nil && json.Unmarshal(line, &a) == nil && a.Forwarder != 0
	if err == nil && !isForwarder {
		err = errTaken
	}
	return a, err
}
