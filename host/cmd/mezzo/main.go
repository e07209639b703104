// Command mezzo is the cluster manager's command line. It contains only the everyday commands, so that they start quickly.
// For all others, and for help, it runs mezzod from its own folder.
package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
)

func main() {
	exec := len(os.Args) > 1 && os.Args[1] == "exec"
	if !exec { // exec doesn't need the protobuf codecs
		go client.Prepare()
	}
	root, options := cli.NewEveryday(passOn, exec)
	connectJobs(options)
	for _, name := range []string{"job", "install", "image", "queue", "workspace"} {
		root.AddCommand(delegate(&cobra.Command{Use: name}, runJobCommand))
	}
	if cmd, _, err := root.Find(os.Args[1:]); err != nil || cmd == root {
		passOn()
	}
	cli.Main(root)
}

// passOn runs mezzod with the same arguments. It doesn't return.
func passOn() { passTo("mezzod") }

func passTo(program string) {
	fmt.Fprintln(os.Stderr, "mezzo:", cli.Become(program, os.Args[1:]))
	os.Exit(cli.ExitFailed)
}
