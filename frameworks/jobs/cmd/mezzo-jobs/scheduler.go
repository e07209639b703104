package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/command"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/daemon"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/upload"
	"github.com/mezzo-cluster/mezzo/internal/encoding/backupfile"
	"github.com/mezzo-cluster/mezzo/internal/encoding/hclfile"
	"github.com/mezzo-cluster/mezzo/internal/server/journal"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/nss"
)

const recoverHelp = `Continue after most schedulers are lost for good. Run it on one that is left, while it's stopped.
It becomes the only member, and the latest changes may be lost. Start the others with an empty
data_dir: they join by themselves.`

func newScheduler(login *leader.Login, address *string) *cobra.Command {
	var data, network string
	var untilEOF bool
	c := command.New("scheduler [CONFIG]", "Run the job scheduler",
		"mezzo job scheduler /etc/mezzo/jobs.hcl\nmezzo job scheduler --data data/jobs    # to try it out, without a configuration",
		func(ctx context.Context, args []string) error {
			if (len(args) == 0) == (data == "") {
				return errors.New("pass either a configuration file or --data FOLDER")
			}
			if data == "" && network != "" {
				return errors.New("--default-network needs --data; in a configuration file, set default_network")
			}
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			if untilEOF {
				go func() {
					_, _ = io.Copy(io.Discard, os.Stdin)
					stop()
				}()
			}
			signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
			log := newLogger(journal.WithoutWaiting(os.Stderr, newLogger))
			if data == "" {
				return daemon.Follow(ctx, args[0], log)
			}
			config, err := localConfiguration(data, network, login, *address)
			if err != nil {
				return err
			}
			return daemon.Run(ctx, config, log)
		})
	c.Flags().StringVar(&data, "data", "", "run without a configuration, and keep the data in this `FOLDER`")
	c.Flags().StringVar(&network, "default-network", "", "with --data, the `NETWORK` of jobs that have an image and name none, such as cluster")
	c.Flags().BoolVar(&untilEOF, "until-eof", false, "stop when the input is closed, so that the scheduler ends with `mezzo local`")
	c.Flags().Lookup("until-eof").Hidden = true
	recovery := command.New("recover CONFIG", "Continue after most schedulers are lost", "mezzo job scheduler recover /etc/mezzo/jobs.hcl",
		func(ctx context.Context, args []string) error {
			return offline(args[0], func(o store.Options) error { return store.Recover(ctx, o) })
		})
	recovery.Long = recoverHelp
	inspection := command.New("inspect CONFIG", "Describe a configuration for mezzo config and mezzo doctor",
		"mezzo job scheduler inspect jobs.hcl", inspect)
	inspection.Hidden = true
	inspection.PersistentPreRunE = func(*cobra.Command, []string) error { return nil } // it needs no login
	c.AddCommand(recovery, inspection,
		command.New("validate CONFIG", "Check a configuration", "mezzo job scheduler validate /etc/mezzo/jobs.hcl", validate),
		command.New("restore CONFIG FILE", "Fill an empty data_dir from a backup",
			"mezzo job scheduler restore /etc/mezzo/jobs.hcl jobs.json", restore))
	for _, sub := range append(c.Commands(), c) {
		if strings.Contains(sub.Use, "CONFIG") {
			var in hclfile.Inputs
			in.AddFlags(sub.Flags())
			sub.PreRunE = func(*cobra.Command, []string) error { return in.Export() }
		}
	}
	return c
}

func newLogger(w io.Writer) *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) }

// localConfiguration returns the configuration for --data.
func localConfiguration(data, network string, login *leader.Login, address string) (*daemon.Config, error) {
	team := daemon.Team{Name: "default", DNS: true, Principal: login.Principal, SecretFile: login.SecretFile}
	if u, err := nss.Current(); err == nil {
		team.LocalUser = u.Username // as with `mezzo run`: an agent that isn't root can't switch users
	}
	c := &daemon.Config{DataDir: data, Masters: login.Masters, CAFile: login.CAFile, Listen: address}
	c.DNSListen, c.Teams = "127.0.0.1:5057", []daemon.Team{team}
	c.DefaultNetwork, c.OwnerOnly = network, true
	return c, c.Normalize()
}

func validate(_ context.Context, args []string) error {
	c, err := daemon.Load(args[0])
	if err == nil {
		_, err = c.EncryptionKeys()
	}
	if err == nil {
		fmt.Println(args[0], "is valid.")
	}
	return err
}

// inspect prints a report even about an invalid configuration.
func inspect(_ context.Context, args []string) error {
	return json.NewEncoder(os.Stdout).Encode(daemon.Inspect(args[0]))
}

// offline changes the data of a stopped scheduler.
func offline(path string, change func(store.Options) error) error {
	c, err := daemon.Load(path)
	if err != nil {
		return err
	}
	o, err := c.StoreOptions(slog.Default())
	if err == nil {
		err = change(o)
	}
	if err == nil {
		fmt.Println("Done. Start this scheduler, and any others with an empty data_dir.")
	}
	return err
}

func restore(_ context.Context, args []string) error {
	backup, err := backupfile.ReadPart(args[1], backupfile.Jobs)
	addUploads := upload.Restore
	if errors.Is(err, backupfile.ErrOtherFormat) {
		backup, err = os.ReadFile(args[1])
		addUploads = func(store.Options, string) error { return nil }
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", args[1], err)
	}
	return offline(args[0], func(o store.Options) error {
		return store.RestoreWith(o, backup, func() error { return addUploads(o, args[1]) })
	})
}
