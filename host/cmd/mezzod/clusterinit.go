package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/doctor"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
)

const clusterInitHelp = `Creates a cluster, with a master, a job scheduler and an agent on this machine. The cluster has TLS, logins, the shipped
policies, the team "default", and the network "cluster", which connects the containers of all machines. The command signs you in as
its administrator, "admin", and prints the line that adds more machines.

With --restore and --key, the cluster is the one in a file from 'mezzo cluster backup'. This machine can have any address, and becomes
the only master. All logins stay as they were. Machines that have survived come back with 'mezzo cluster follow'.

` + setUpHelp

// setUpHelp describes what init and join have in common.
const setUpHelp = `The command writes the configuration to /etc/mezzo, starts systemd's units, and returns when they serve. With --dir and
--foreground, it keeps everything in one folder, and runs the daemons itself until you stop it.

On a new machine, it then tries what containers need, as 'mezzo doctor' does. It prints what has failed, but still exits with 0,
because the machine is set up. With -o json, the results are in "findings".

You can always run the command again. It continues where it was interrupted, or starts daemons that have stopped, and it keeps your
edits. If there is nothing to do, it exits with 0, and -o json has "changed": false.`

type setUpFlags struct {
	machine.Options

	dir        string
	attributes []string
}

// addRunFlags adds the flags that say how the daemons run.
func addRunFlags(cmd *cobra.Command) *setUpFlags {
	s, f := &setUpFlags{}, cmd.Flags()
	f.StringVar(&s.dir, "dir", "", "keep the configuration, data and logs in this `FOLDER`; needs --foreground")
	f.BoolVar(&s.Foreground, "foreground", false, "run the daemons until the command is stopped, without systemd")
	f.DurationVar(&s.Timeout, "timeout", 3*time.Minute, "how long the daemons may take until they serve")
	return s
}

func addSetUpFlags(cmd *cobra.Command, defaultPort string) *setUpFlags {
	s, f := addRunFlags(cmd), cmd.Flags()
	f.StringVar(&s.Address, "address", "", "`HOST` at which other machines reach this one: an IP address or a name (default: chosen and printed)")
	f.StringVar(&s.PublicAddress, "public-address", "", "`HOST` at which clients reach this machine from outside, if a router translates its address")
	f.IntVar(&s.Port, "port", 0, "the first of the machine's seven ports, a `NUMBER` that must be the same on all masters, but not on agents (default: "+defaultPort+")")
	f.StringVar(&s.Resources, "resources", "", "`LIST` of what the agent offers, such as 'cpus:6;mem:12000' (default: what the machine has)")
	f.StringArrayVar(&s.attributes, "attribute", nil, "a fact about the machine for jobs' constraints, as `NAME=VALUE` (repeatable)")
	return s
}

// open checks the flags, and returns the machine to set up. The callback formats the setup's result for text output.
func (s *setUpFlags) open(cmd *cobra.Command, o *cli.Options, describe func(machine.Result) string) (*machine.Machine, error) {
	if err := s.check(); err != nil {
		return nil, cli.UsageError{Err: err}
	}
	s.Report = func(r machine.Result) error {
		if o.Output == "json" {
			return o.Print(cmd.OutOrStdout(), cli.Rows{Value: r})
		}
		_, err := io.WriteString(cmd.OutOrStdout(), describe(r))
		return err
	}
	return machine.Open(s.dir, cmd.ErrOrStderr())
}

func (s *setUpFlags) check() error {
	s.Attributes = map[string]string{}
	for _, pair := range s.attributes {
		name, value, found := strings.Cut(pair, "=")
		if !found || name == "" {
			return fmt.Errorf("--attribute must be NAME=VALUE, not %q", pair)
		}
		s.Attributes[name] = value
	}
	switch {
	case s.dir != "" && !s.Foreground:
		return errors.New("--dir needs --foreground, because systemd's units read /etc/mezzo")
	case s.Timeout <= 0:
		return errors.New("--timeout must be positive")
	}
	return s.Validate()
}

func newClusterInit(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "init", Short: "Create a secure cluster on this machine", Long: clusterInitHelp, Args: cli.Args(cobra.NoArgs),
		Example: "  mezzo cluster init --address 10.0.0.1\n  mezzo cluster init --dir /srv/mezzo --foreground\n" +
			"  mezzo cluster init --restore cluster.backup --key cluster.key",
	}
	flags := addSetUpFlags(cmd, fmt.Sprint(machine.DefaultPort))
	cmd.Flags().StringVar(&flags.NetworkRange, "network-range", "",
		"`RANGE` of addresses for containers, such as 10.64.0.0/12, or \"none\" for a cluster without the network (default: chosen and printed)")
	name := cmd.Flags().String("name", "", "`NAME` of the cluster among your saved logins (default: the address)")
	var from machine.Source
	cmd.Flags().StringVar(&from.File, "restore", "", "start the cluster that is in this `FILE` from 'mezzo cluster backup', with its ports and its range")
	cmd.Flags().StringVar(&from.KeyFile, "key", "", "with --restore, a `FILE` with the cluster.key of the former masters")
	cmd.Flags().StringVar(&from.JobsFile, "restore-jobs", "", "a `FILE` from 'mezzo job scheduler backup', if --restore names one from 'mezzo registry backup'")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := savedlogin.CheckName(*name); err != nil && *name != "" {
			return cli.UsageError{Err: err}
		}
		m, err := flags.open(cmd, o, flags.describeInit)
		if err != nil {
			return err
		}
		if !cmd.Flags().Changed("restore") && from == (machine.Source{}) {
			return m.Init(cmd.Context(), machine.InitOptions{Options: flags.Options, Name: *name, Seed: seedRegistry})
		}
		if err := flags.checkRestore(from); err != nil {
			return cli.UsageError{Err: err}
		}
		return m.Restore(cmd.Context(), machine.RestoreOptions{Options: flags.Options, Source: from, Name: *name, Create: createRegistry})
	}
	return cmd
}

func (s *setUpFlags) checkRestore(from machine.Source) error {
	switch {
	case from.File == "" || from.KeyFile == "":
		return errors.New("a restore needs both --restore with the backup, and --key with a copy of the former masters' cluster.key")
	case s.NetworkRange != "":
		return errors.New("--network-range doesn't go with --restore, because the backup has the range")
	}
	return nil
}

func describeRestore(r machine.Result) string {
	var others string
	if len(r.Agents) > 0 {
		others = fmt.Sprintf(`The backup has these machines: %s.
On each one that has survived, run this, with --dir and --foreground if it uses them:

  mezzo cluster follow %s

Remove each lost one with "mezzo cluster leave NAME", so that its services start elsewhere.
`, strings.Join(r.Agents, ", "), r.Masters[0])
	}
	return fmt.Sprintf(`The cluster is ready, as it was at %[1]s. Its web UI is at https://%[2]s.
All users have the secrets that they had then. To sign in, run:

  mezzo login %[2]s --fingerprint %[3]s

%[4]sThe files in this machine's configuration are new. Repeat any edits that you had made.
`, r.Restored.Local().Format("2006-01-02 15:04 MST"), forClients(r), r.Fingerprint, others)
}

func (s *setUpFlags) describeInit(r machine.Result) string {
	if !r.New {
		return describeMember(r) + "To add a machine, run `mezzo cluster token`.\n"
	}
	if !r.Restored.IsZero() {
		return describeRestore(r)
	}
	readiness := "ready"
	untried := func(f doctor.Finding) bool { return f.Check == "container" && f.State != doctor.OK }
	if doctor.Failed(r.Findings) || slices.ContainsFunc(r.Findings, untried) {
		readiness = "running"
	}
	var withoutSystemd string
	if s.Foreground {
		withoutSystemd = "To run it without systemd, like this one, add \"--dir FOLDER --foreground\".\n"
	}
	return fmt.Sprintf(`The cluster is %[8]s, and you are signed in as %[1]s. Its web UI is at https://%[2]s.
The secret of %[1]s is in %[3]s.

To add a machine, run this on it before %[4]s:

  mezzo cluster join %[5]s

%[7]sFor a later machine, or for another master, get a token with "mezzo cluster token".
To use the cluster from elsewhere, or as another user, run:

  mezzo login %[2]s --fingerprint %[6]s
`, machine.Admin, forClients(r), r.SecretFile, r.TokenExpires.Local().Format("2006-01-02 15:04 MST"), r.Token, r.Fingerprint, withoutSystemd,
		readiness) + s.describeTrial(r.Findings)
}

// describeTrial formats the warnings and errors from checking whether this machine can run containers. It returns "" if there are none.
func (s *setUpFlags) describeTrial(found []doctor.Finding) string {
	found = slices.DeleteFunc(slices.Clone(found), func(f doctor.Finding) bool { return f.State == doctor.OK })
	again := "mezzo doctor"
	if s.dir != "" {
		again += " " + client.ShellWord(filepath.Join(s.dir, "agent.hcl"))
	}
	switch {
	case doctor.Failed(found):
		return "\nThis machine isn't ready for containers yet. Fix the errors, and check again with `" + again + "`:\n\n" + formatFindings(found)
	case len(found) > 0:
		return "\nA check of this machine has warnings. To repeat it, run `" + again + "`:\n\n" + formatFindings(found)
	}
	return ""
}

func forClients(r machine.Result) string { return cmp.Or(r.PublicMaster, r.Masters[0]) }

// describeMember describes a machine that was set up earlier.
func describeMember(r machine.Result) string {
	outcome := "Nothing changed"
	if r.Changed {
		outcome = "Its daemons are running again"
	}
	return fmt.Sprintf("This machine already belongs to the cluster at %s. %s.\n", strings.Join(r.Masters, ", "), outcome)
}
