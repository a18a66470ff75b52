package joining

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/base/lenient"
)

// Ticket has everything that a machine needs to become a node of a cluster, in one string:
//
//	hactl-worker1.<base64url of a line of JSON and the CA's certificates in DER>.<8 hex digits>
//
// The last part is the beginning of a SHA-256 of the middle part, to detect tickets that were
// truncated or mistyped. It contains the whole CA and not just its hash, because the API does not
// return it to clients without credentials.
type Ticket struct {
	Cluster string    `json:"cluster"`
	Token   string    `json:"token"`          // a Kubernetes bootstrap token, ID.SECRET
	Until   time.Time `json:"until,omitzero"` // zero: it does not expire
	Servers []string  `json:"servers"`        // HOST:PORT; each of them leads to the API
	CA      []byte    `json:"-"`              // PEM
	// Prepares says that the cluster has Settings, which the checks before a join must know.
	Prepares bool `json:"prepares,omitempty"`
}

// TicketPrefix is the beginning of each ticket.
const TicketPrefix = "hactl-worker1."

// ErrTicket is returned, wrapped, for text that is not a ticket.
var ErrTicket = errors.New("not a worker's token")

// String returns the printable form.
func (t Ticket) String() string {
	head, err := json.Marshal(t)
	if err != nil {
		panic(err) // strings and a time
	}
	body := append(head, '\n')
	for block, rest := pem.Decode(t.CA); block != nil; block, rest = pem.Decode(rest) {
		body = append(body, block.Bytes...)
	}
	text := base64.RawURLEncoding.EncodeToString(body)
	return TicketPrefix + text + "." + ticketSum(text)
}

func ticketSum(text string) string {
	sum := sha256.Sum256([]byte("hactl worker " + text))
	return hex.EncodeToString(sum[:4])
}

// tokenForm is the format of a bootstrap token.
var tokenForm = regexp.MustCompile(`^([a-z0-9]{6})\.([a-z0-9]{16})$`)

// ticketForm finds a ticket in other text.
var ticketForm = regexp.MustCompile(`hactl-worker1\.[\w-]+\.[0-9a-f]{8}`)

// ParseTicket parses the printable form, however it was saved or pasted. Its errors never contain
// it.
func ParseTicket(text string) (Ticket, error) {
	bad := func(why string) (Ticket, error) { return Ticket{}, fmt.Errorf("%w: %s", ErrTicket, why) }
	found, text := lenient.Secrets(lenient.Text([]byte(text)), ticketForm)
	if len(found) > 1 {
		return bad("there are several different ones")
	}
	if len(found) == 1 {
		text = found[0]
	}
	rest, ok := strings.CutPrefix(text, TicketPrefix)
	body, sum, dot := strings.Cut(rest, ".")
	switch {
	case text == "":
		return bad("it is empty")
	case strings.HasPrefix(text, "hactl1."):
		return bad("this one is for masters")
	case !ok:
		return bad("it does not begin with " + TicketPrefix)
	case !dot || sum != ticketSum(body):
		return bad("its checksum is wrong: " + lenient.Mistyped(text))
	}
	raw, err := base64.RawURLEncoding.Strict().DecodeString(body)
	head, der, line := bytes.Cut(raw, []byte("\n"))
	var t Ticket
	if err != nil || !line || json.Unmarshal(head, &t) != nil {
		return bad("hactl did not write it like this")
	}
	certs, err := x509.ParseCertificates(der)
	switch {
	case err != nil || len(certs) == 0:
		return bad("it contains no CA certificate")
	case t.Cluster == "" || !tokenForm.MatchString(t.Token) || len(t.Servers) == 0:
		return bad("it has no cluster, token or server")
	}
	for _, s := range t.Servers {
		if host, port, err := net.SplitHostPort(s); err != nil || host == "" || port == "" {
			return bad(fmt.Sprintf("%q is not HOST:PORT", s))
		}
	}
	for _, c := range certs {
		t.CA = append(t.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return t, nil
}

// Kubeconfig returns a kubeconfig with which kubelet and `kubeadm join --discovery-file` get a
// node's certificate. server is HOST:PORT. If caFile is set, the kubeconfig refers to it instead
// of containing the CA.
func (t Ticket) Kubeconfig(server, caFile string) []byte {
	return t.kubeconfig(server, caFile, "token: "+t.Token)
}

// NodeKubeconfig returns the one that a kubelet writes once it has its certificate and key in pairFile.
func (t Ticket) NodeKubeconfig(server, caFile, pairFile string) []byte {
	return t.kubeconfig(server, caFile, fmt.Sprintf("client-certificate: %[1]q\n    client-key: %[1]q", pairFile))
}

func (t Ticket) kubeconfig(server, caFile, user string) []byte {
	ca := fmt.Sprintf("certificate-authority: %q", caFile)
	if caFile == "" {
		ca = "certificate-authority-data: " + base64.StdEncoding.EncodeToString(t.CA)
	}
	return fmt.Appendf(nil, `apiVersion: v1
kind: Config
clusters:
- name: %[1]q
  cluster:
    server: https://%[2]s
    %[3]s
users:
- name: node
  user:
    %[4]s
contexts:
- name: node@%[1]s
  context:
    cluster: %[1]q
    user: node
current-context: node@%[1]s
`, t.Cluster, server, ca, user)
}
