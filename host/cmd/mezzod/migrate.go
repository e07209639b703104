package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/cli/migrate"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/cmdline"
)

func newMigrate(o *cli.Options) *cobra.Command {
	var what migrate.Options
	cmd := &cobra.Command{
		Use: "migrate master|agent FOLDER [-- MESOS_FLAGS...]", Short: "Convert the configuration of a Mesos master or agent", GroupID: "check",
		Long: `Reads the flags of a Mesos master or agent, with its ACLs and credentials. Writes a configuration for
Mezzo into FOLDER, and a report of what carries over and what changes. It overwrites nothing, and
doesn't touch Mesos.

The flags come from MESOS_* and LIBPROCESS_* variables, /etc/default/mesos*, Environment and EnvironmentFile in the
systemd service mesos-master, mesos-agent or mesos-slave, the folder with that name in /etc, and the arguments after --. Later
ones take precedence. If the service runs mesos-init-wrapper, /etc/default/mesos* comes after it.

A file in /etc/default that the service doesn't name is read as a shell script, unless only systemd can read it.`,
		Example: `  mezzo migrate master /etc/mezzo/from-mesos
  mezzo migrate agent /etc/mezzo/from-mesos --masters master1:5050,master2:5050,master3:5050
  mezzo migrate master trial -- --work_dir=/var/lib/mesos --offer_timeout=1mins`,
		Args: cli.Args(cobra.MinimumNArgs(2)),
		RunE: func(cmd *cobra.Command, a []string) (err error) {
			if a[0] != "master" && a[0] != "agent" || cmd.ArgsLenAtDash() == 1 {
				return cli.UsageError{Err: fmt.Errorf("say what to migrate, and where to; usage: %s", cmd.UseLine())}
			}
			what.Daemon, what.Args, what.Environ = a[0], a[2:], os.Environ()
			if what.Dir, err = filepath.Abs(a[1]); err != nil {
				return err
			}
			if what.Hostname, err = os.Hostname(); err != nil {
				return err
			}
			return runMigration(o, cmd, what)
		},
	}
	cmd.Flags().StringVar(&what.Root, "root", "/", "`FOLDER` with a copy of the machine's files, such as FOLDER/etc/mesos-master")
	cmd.Flags().StringSliceVar(&what.Masters, "masters", nil, "for an agent: the `ADDRESSES` of Mezzo's masters, separated by commas")
	cmd.Flags().StringArrayVar(&what.EnvironmentFiles, "environment-file", nil, "read this `FILE`, below --root, as systemd reads an EnvironmentFile; can be repeated")
	cmd.AddCommand(newMigrateState(o))
	return cmd
}

func runMigration(o *cli.Options, cmd *cobra.Command, what migrate.Options) error {
	m, err := migrate.New(what)
	if err != nil {
		return err
	}
	if o.Output == "json" {
		err = cmdline.PrintJSON(cmd.OutOrStdout(), m.Report)
	} else {
		_, err = fmt.Fprint(cmd.OutOrStdout(), m.Report)
	}
	if err != nil {
		return err
	}
	if err := m.Write(); err != nil {
		return err
	}
	if _, err := config.LoadUnlocked(m.Config()); err != nil {
		return fmt.Errorf("the configuration is written, but needs corrections:\n%w", err)
	}
	cmd.PrintErrf("\nWrote %[1]s. Next:\n  mezzo plugin lock %[1]s\n  mezzo config validate %[1]s\n", m.Config())
	return nil
}
