// Command mezzo is the cluster manager's command line. It contains only the everyday commands, so that they start quickly.
// For all others, and for help, it runs mezzod from its own folder.
package main

import (
	"fmt"
	"os"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
)

func main() {
	exec := len(os.Args) > 1 && os.Args[1] == "exec"
	if !exec { // exec doesn't need the protobuf codecs
		go client.Prepare()
	}
	root := cli.NewEveryday(passOn, exec)
	if cmd, _, err := root.Find(os.Args[1:]); err != nil || cmd == root {
		passOn()
	}
	cli.Main(root)
}

// passOn runs mezzod with the same arguments. It doesn't return.
func passOn() {
	fmt.Fprintln(os.Stderr, "mezzo:", cli.Become("mezzod", os.Args[1:]))
	os.Exit(cli.ExitFailed)
}
