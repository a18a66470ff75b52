package remote

import (
	"cmp"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/config"
)

// Config says how a Session may ask the user.
type Config struct {
	// Password returns sudo's password. It is called at most once; nil: sudo must need none.
	Password func() (string, error)
	// WorkerPassword replaces Password for the workers with config.PasswordPerRole.
	WorkerPassword func() (string, error)
	// Exposed is called before the first worker gets Password, unless its settings say that it may. It can be nil.
	Exposed func(worker string)
	// Batch keeps ssh from asking for passphrases and about host keys. Otherwise it asks, for one
	// machine at a time, where it cannot log in without.
	Batch   bool
	Connect time.Duration // how long a machine may take to answer; default: 10 s
}

// Session shares one connection to each machine. Its methods, and those of its Hosts, may be called concurrently.
type Session struct {
	cfg      Config
	dir      string     // of the control sockets
	terminal sync.Mutex // held while the user is asked

	password, workerPassword func() (string, error)
	exposed                  sync.Once

	mu    sync.Mutex
	hosts map[config.Machine]*Host

	jumpsMu sync.Mutex // Close holds mu while it waits for logins
	jumps   map[string]chan struct{}
}

// Open returns a Session, which the caller must close.
func Open(cfg Config) (*Session, error) {
	if _, err := exec.LookPath("ssh"); err != nil {
		return nil, exitcode.Errorf(exitcode.Failed, "this needs OpenSSH's client: %w", err).
			WithHint("apt install openssh-client, or dnf install openssh-clients")
	}
	dir, err := os.MkdirTemp("/tmp", "hactl-ssh") // $TMPDIR may be too long for a socket's path
	if err != nil {
		return nil, err
	}
	cfg.Connect = cmp.Or(cfg.Connect, 10*time.Second)
	s := &Session{cfg: cfg, dir: dir, hosts: map[config.Machine]*Host{}, jumps: map[string]chan struct{}{}}
	s.password = sync.OnceValues(func() (string, error) { return s.ask(cfg.Password) })
	s.workerPassword = sync.OnceValues(func() (string, error) { return s.ask(cfg.WorkerPassword) })
	return s, nil
}

// passwordFor returns the password that m may learn. Any machine can claim that its sudo wants a password.
func (s *Session) passwordFor(m config.Machine) (string, error) {
	if !m.Master && m.SSH.SudoPassword == config.PasswordPerRole {
		return s.workerPassword()
	}
	password, err := s.password()
	if err == nil && !m.Master && m.SSH.SudoPassword == "" && s.cfg.Exposed != nil {
		s.exposed.Do(func() { s.cfg.Exposed(m.Name) })
	}
	return password, err
}

func (s *Session) ask(password func() (string, error)) (string, error) {
	if password == nil {
		return "", exitcode.Errorf(exitcode.Refused, "%w: sudo needs a password, and nobody can type it", ErrLogin).
			WithHint("the same command on a terminal, or with --sudo-password-file")
	}
	s.terminal.Lock()
	defer s.terminal.Unlock()
	return password()
}

// Host returns the machine m. It logs in when it is first used.
func (s *Session) Host(m config.Machine) *Host {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hosts[m] == nil {
		s.hosts[m] = &Host{session: s, machine: m, socket: s.dir + "/" + strconv.Itoa(len(s.hosts))}
		s.hosts[m].running, s.hosts[m].urgent = make(chan struct{}, commandsAtOnce), make(chan struct{}, 1)
	}
	return s.hosts[m]
}

// loginsThrough returns the logins under way through a jump host.
func (s *Session) loginsThrough(jump string) chan struct{} {
	s.jumpsMu.Lock()
	defer s.jumpsMu.Unlock()
	if s.jumps[jump] == nil {
		s.jumps[jump] = make(chan struct{}, loginsAtOnce)
	}
	return s.jumps[jump]
}

// loginsAtOnce is below the ten of sshd's MaxStartups, beyond which it drops connections.
const loginsAtOnce = 8

// commandsAtOnce, and an urgent command, are below the ten of sshd's MaxSessions, beyond which it refuses commands on a connection.
const commandsAtOnce = 8

// Close ends all connections.
func (s *Session) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	var wg sync.WaitGroup
	for _, h := range s.hosts {
		wg.Go(h.Disconnect)
	}
	wg.Wait()
	_ = os.RemoveAll(s.dir)
}

// SSHArgs returns the arguments with which ssh logs in as s says.
func SSHArgs(s config.SSH) (args []string) {
	for _, option := range [][]string{{"-l", s.User}, {"-i", s.Key}, {"-J", s.Jump}} {
		if option[1] != "" {
			args = append(args, option...)
		}
	}
	if s.Port != 0 {
		args = append(args, "-p", strconv.Itoa(s.Port))
	}
	return append(args, "--", s.Host)
}
