package main

import (
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/secret"
)

// secretFiles are the flags that name a file with a secret, which the command reads.
var secretFiles = []string{
	"identity", "pki", "encryption-config", "token-file", "sudo-password-file",
	"check-token-file", "check-key-file", "etcd-keyfile", "key-file", "peer-key-file",
}

const secretHint = "save it in a file, and give that file's name; in bash, <(printenv VARIABLE) is such a name"

// refuseSecretArguments refuses a command line that has a key or a token, before a message or an event can quote it.
func refuseSecretArguments(args []string) error {
	for _, arg := range args {
		kind := secret.Kind(arg)
		takesToken := kind == secret.Token && slices.Contains([]string{"join", "token"}, args[0])
		if kind != "" && !takesToken {
			return exitcode.Errorf(exitcode.Usage, "an argument is %s, and not the name of a file", kind).WithHint(secretHint)
		}
	}
	return nil
}

// hideSecrets keeps a command from seeing a secret in one of secretFiles, or in the flag's variable.
func hideSecrets(command *cli.Command) {
	names := slices.DeleteFunc(slices.Clone(secretFiles), func(name string) bool { return !hasFlag(command, name) })
	if len(names) == 0 {
		return
	}
	action := command.Action
	command.Action = func(c *cli.Context) error {
		if err := secret.HideIn(c, names...); err != nil {
			return err
		}
		return action(c)
	}
}
