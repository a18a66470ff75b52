package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/hactl/hactl/internal/base/exitcode"
	"github.com/hactl/hactl/internal/base/plain"
	"github.com/hactl/hactl/internal/config/starter"
)

func configInitCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "init", Usage: "write a short cluster.yaml with what we recommend for a new cluster", ArgsUsage: "ADDRESS…",
		Description: "The first three machines become masters, and the others workers. Of two machines, one becomes the master.\n" +
			"It contacts no machine, and never replaces a file.\n\n" +
			"    hactl config init 10.0.0.11 10.0.0.12 10.0.0.13",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "name", Value: "prod", Usage: "the cluster's `NAME`"},
			&cli.BoolFlag{Name: "example", Usage: "add an application that serves a page on port 80, and write its hello.yaml"},
			&cli.StringFlag{Name: "config", Aliases: []string{"f"}, Value: "cluster.yaml", TakesFile: true, Usage: "the `FILE` to write; -: stdout"},
		},
		Action: func(c *cli.Context) error { return configInit(c, e) },
	}
}

func configInit(c *cli.Context, e *env) error {
	if !c.Args().Present() {
		return exitcode.Errorf(exitcode.Usage, "want the IP address of each machine").WithHint("hactl config init 10.0.0.11 10.0.0.12 10.0.0.13")
	}
	text, cluster, err := starter.File(c.String("name"), c.Args().Slice(), c.Bool("example"))
	if err != nil {
		return err
	}
	warnOfFields(e, cluster.Exposure())
	path := c.String("config")
	switch {
	case path == "-" && c.Bool("example"):
		return exitcode.Errorf(exitcode.Usage, "--example makes two files, so it cannot write to stdout").WithHint("-f FILE")
	case path == "-":
		_, err = e.stdout.Write(text)
		return err
	}
	if err := createFile(path, text, "-f FILE for another file, or -f - to print it"); err != nil {
		return err
	}
	written := path
	if c.Bool("example") {
		example := filepath.Join(filepath.Dir(path), starter.ExampleName)
		if have, _ := os.ReadFile(example); !bytes.Equal(have, starter.Example) {
			if err := createFile(example, starter.Example, "move it away, or leave out --example"); err != nil {
				return errors.Join(err, os.Remove(path))
			}
		}
		written += " and " + example
	}
	fmt.Fprintf(e.stdout, "wrote %s: cluster %s, %s\nread it, then run: hactl apply -f %s --packages DIR\n",
		written, cluster.Name, mastersInWords(cluster), plain.Word(path))
	return nil
}

// createFile refuses, with the hint, if the file exists.
func createFile(path string, text []byte, hint string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return exitcode.Errorf(exitcode.Refused, "%s exists, and stays as it is", path).WithHint("%s", hint)
	} else if err != nil {
		return exitcode.Errorf(exitcode.Usage, "%w", err)
	}
	_, err = file.Write(text)
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
