package main

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"
)

// positive is the value of a flag that counts something.
type positive int

func countFlag(cmd *cobra.Command, into *int, name string, value int, usage string) {
	*into = value
	cmd.Flags().Var((*positive)(into), name, usage)
}

func (p *positive) String() string { return strconv.Itoa(int(*p)) }
func (*positive) Type() string     { return "int" }

func (p *positive) Set(text string) error {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return errors.New("it must be a whole number above 0")
	}
	*p = positive(n)
	return nil
}
