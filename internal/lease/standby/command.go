package standby

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// election are the flags that make kube-scheduler wait for the proxy's answer, for as long as that takes.
var election = []string{
	"--leader-elect=true",
	// No API server accepts this name, so a scheduler that found another way to an API server could not win there.
	"--leader-elect-resource-name=podmaster_standby",
	"--leader-elect-resource-namespace=kube-system",
	"--leader-elect-lease-duration=200000h",
	"--leader-elect-renew-deadline=100000h", // a request waits for half of this
	"--leader-elect-retry-period=2s",
}

// scheduler is kube-scheduler's command line, and the files that lead the scheduler to the API.
type scheduler struct {
	command    []string
	kubeconfig string     // the file's path
	config     *yaml.Node // the content of --config; nil: none
	pathNode   *yaml.Node // where config names the kubeconfig
}

// Check returns why command cannot run as a standby, or nil.
func Check(command []string) error {
	s, err := parse(command)
	if err != nil {
		return err
	}
	_, err = (&upstream{kubeconfig: s.kubeconfig}).current()
	return err
}

func parse(command []string) (*scheduler, error) {
	if len(command) == 0 {
		return nil, errors.New("there is no command")
	}
	flags := map[string]string{}
	for _, arg := range command[1:] {
		name, value, ok := strings.Cut(arg, "=")
		if !ok || !strings.HasPrefix(name, "--") { // the flag might take the next argument as its value, or end the flags
			return nil, fmt.Errorf("argument %q: want --NAME=VALUE", arg)
		}
		name = strings.ReplaceAll(name[2:], "_", "-")
		if name == "feature-gates" { // these add up
			value += "," + flags[name]
		}
		flags[name] = value
	}
	switch gates := flags["feature-gates"]; {
	case flags["leader-elect"] != "false":
		return nil, errors.New("it takes part in an election of its own: want --leader-elect=false")
	case flags["master"] != "":
		return nil, errors.New("--master would bypass the proxy: name the server in the kubeconfig")
	case strings.Contains(gates, "CoordinatedLeaderElection") || strings.Contains(gates, "AllBeta"):
		return nil, errors.New("--feature-gates may turn on CoordinatedLeaderElection, which only an API server can decide")
	}
	s := &scheduler{command: command, kubeconfig: flags["kubeconfig"]}
	if file := flags["config"]; file != "" { // kube-scheduler then ignores --kubeconfig
		if err := s.readConfig(file); err != nil {
			return nil, fmt.Errorf("--config %s: %w", file, err)
		}
	}
	if s.kubeconfig == "" {
		return nil, errors.New("it has no --kubeconfig")
	}
	return s, nil
}

func (s *scheduler) readConfig(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	s.config = new(yaml.Node)
	if err := yaml.Unmarshal(text, s.config); err != nil {
		return err
	}
	if len(s.config.Content) == 1 {
		s.pathNode = field(field(s.config.Content[0], "clientConnection"), "kubeconfig")
	}
	if s.pathNode == nil || s.pathNode.Kind != yaml.ScalarNode || s.pathNode.Value == "" || s.pathNode.Anchor != "" {
		return errors.New("want a path in clientConnection.kubeconfig")
	}
	s.kubeconfig = s.pathNode.Value
	return nil
}

// field returns the value of key in a mapping, or nil.
func field(mapping *yaml.Node, key string) *yaml.Node {
	if mapping == nil || mapping.Kind != yaml.MappingNode {
		return nil
	}
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == key {
			return pair[1]
		}
	}
	return nil
}

// commandFor returns the command line that makes the scheduler use kubeconfig and wait for the election, and
// the contents of the files that it expects as its descriptors 3 and up. The last of two flags counts.
func (s *scheduler) commandFor(kubeconfig []byte) (command []string, files [][]byte, err error) {
	const first, second = "/proc/self/fd/3", "/proc/self/fd/4"
	command = slices.Concat(s.command, election, []string{"--kubeconfig=" + first})
	if s.config == nil {
		return command, [][]byte{kubeconfig}, nil
	}
	s.pathNode.Value = first
	config, err := yaml.Marshal(s.config)
	config = append([]byte("---\n"), config...) // else Kubernetes takes a leading { for JSON
	if err != nil {
		return nil, nil, fmt.Errorf("--config: %w", err)
	}
	return append(command, "--config="+second), [][]byte{kubeconfig, config}, nil
}
