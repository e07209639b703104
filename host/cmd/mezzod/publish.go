package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/pluginlock"
	"github.com/mezzo-cluster/mezzo/host/internal/artifact"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
)

const publishHelp = `Signs a version of a plugin, and pushes it to a repository in an OCI registry, with the credentials from 'docker login'. If
DESTINATION is an absolute path or begins with a dot, it writes that folder instead.

Pass a program for each platform. Its header says which platform that is; with PLATFORM=PROGRAM, the header must agree. A script
that begins with #! is for any platform that has no program of its own.

The program for this machine is started to get the plugin's name, version and schema. If you don't publish one, pass a build
for this machine as --describe. VERSION must be the plugin's own. A published version can't be changed.

The signature covers plugin.json, with that description and each program's SHA-256. The key is from 'mezzo plugin keygen' or
'minisign -G'.`

type publisher struct {
	key, passwordFile, describe string
	plain                       bool
	registry                    artifact.Registry
}

func newPluginPublish(o *cli.Options) *cobra.Command {
	var p publisher
	cmd := &cobra.Command{
		Use: "publish DESTINATION:VERSION [PLATFORM=]PROGRAM...", Short: "Sign a plugin, and push it to a registry or a folder",
		Args: cli.Args(cobra.MinimumNArgs(2)), Long: publishHelp,
		Example: `  mezzo plugin publish --key acme.key registry.example.com/acme/hook-site:1.2.0 dist/*
  mezzo plugin publish --key acme.key ./hook-site:1.2.0 linux/amd64=dist/x86 linux/arm64=dist/arm`,
		RunE: func(cmd *cobra.Command, a []string) error {
			st, err := p.publish(cmd.Context(), a[0], a[1:])
			if err != nil {
				return err
			}
			return o.Print(cmd.OutOrStdout(), statementRows(st))
		},
	}
	cmd.Flags().StringVar(&p.key, "key", "", "`file` with the secret key (required)")
	cmd.Flags().StringVar(&p.passwordFile, "password-file", "", "`file` with the key's password, such as /dev/stdin")
	cmd.Flags().StringVar(&p.describe, "describe", "", "`program` to start for the description; it isn't published")
	tlsFlag(cmd, &p.plain)
	registryFlags(cmd, &p.registry)
	return cmd
}

func (p *publisher) publish(ctx context.Context, destination string, arguments []string) (*artifact.Statement, error) {
	if p.key == "" {
		return nil, cli.UsageError{Err: errors.New("no key given: pass --key FILE; `mezzo plugin keygen` makes one")}
	}
	to, version, err := parseVersioned(destination, p.registry)
	if err != nil {
		return nil, err
	}
	paths, programs, err := readPrograms(arguments)
	if err != nil {
		return nil, err
	}
	own := cmp.Or(p.describe, paths[artifact.Machine], paths[artifact.Any])
	if own == "" {
		return nil, fmt.Errorf("no program runs on this machine to describe the plugin: pass a build for %s as --describe", artifact.Machine)
	}
	st, err := p.statement(ctx, own)
	if err != nil {
		return nil, err
	}
	if st.Version != version {
		return nil, fmt.Errorf("%s says that it's version %s, not %s", own, st.Version, version)
	}
	// Builds for other platforms can't run here to report their version. So if the local build contains the version
	// string, require that string in every other build, too.
	if described, err := os.ReadFile(own); err == nil && bytes.Contains(described, []byte(version)) {
		for platform, content := range programs {
			if platform != artifact.Any && !bytes.Contains(content, []byte(version)) {
				return nil, fmt.Errorf("%s doesn't contain the version %s: build it again", paths[platform], version)
			}
		}
	}
	key, err := readKey(p.key, p.passwordFile)
	if err != nil {
		return nil, err
	}
	return st, to.Publish(ctx, key, st, programs)
}

// statement starts a plugin program, and returns the plugin's description of itself.
func (p *publisher) statement(ctx context.Context, program string) (*artifact.Statement, error) {
	binary, err := filepath.Abs(program)
	if err != nil {
		return nil, err
	}
	d, err := plugin.Inspect(ctx, plugin.Options{}, plugin.Spec{Binary: binary, Name: program, Plain: p.plain})
	if err != nil {
		return nil, err
	}
	if err := config.CheckSchema(d.Schema); err != nil {
		return nil, fmt.Errorf("%s: %w", program, err)
	}
	schema, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(d.Schema)
	if err != nil {
		return nil, fmt.Errorf("encode the schema: %w", err)
	}
	return &artifact.Statement{
		Kinds: d.Kinds, Name: d.Name, Version: d.Version, Doc: d.Doc, Services: d.Services, Capabilities: d.Capabilities, Schema: schema,
	}, nil
}

// readPrograms reads arguments of the form [PLATFORM=]PROGRAM, and returns the programs' paths and content by platform.
func readPrograms(arguments []string) (paths map[string]string, programs map[string][]byte, err error) {
	paths, programs = map[string]string{}, map[string][]byte{}
	for _, argument := range arguments {
		wanted, path, given := strings.Cut(argument, "=")
		if _, err := os.Stat(argument); err == nil || !given {
			wanted, path = "", argument
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return nil, nil, fmt.Errorf("read program: %w", err)
		}
		found, err := platformOf(content)
		platform := cmp.Or(wanted, found)
		switch {
		case err != nil:
			return nil, nil, fmt.Errorf("%s: %w", path, err)
		case found != platform && found != artifact.Any:
			return nil, nil, fmt.Errorf("%s is a program for %s, not for %s", path, found, platform)
		case paths[platform] != "":
			return nil, nil, fmt.Errorf("%s and %s are both for %s", paths[platform], path, platform)
		}
		paths[platform], programs[platform] = path, content
	}
	return paths, programs, nil
}

func newPluginCopy(o *cli.Options) *cobra.Command {
	var registry artifact.Registry
	cmd := &cobra.Command{
		Use: "copy SOURCE:VERSION DESTINATION", Short: "Copy a published plugin to a mirror or a folder", Args: cli.Args(cobra.ExactArgs(2)),
		Long: `Copies a version of a plugin, with its signature and all its platforms. Either side is a repository in an OCI registry, or a
folder: an absolute path, or one that begins with a dot. Lock files stay valid for the copy.

It checks the programs' checksums, but not the signature. Daemons do that, and so can you: in a folder, run
'minisign -Vm VERSION/plugin.json -p KEY.pub'.`,
		Example: `  mezzo plugin copy registry.example.com/acme/hook-site:1.2.0 /media/usb/hook-site
  mezzo plugin copy /media/usb/hook-site:1.2.0 mirror.example.com/acme/hook-site`,
		RunE: func(cmd *cobra.Command, a []string) error {
			from, version, err := parseVersioned(a[0], registry)
			if err != nil {
				return err
			}
			to, err := artifact.ParsePlace(a[1])
			if err != nil {
				return cli.UsageError{Err: err}
			}
			to.Registry = from.Registry
			st, err := from.Copy(cmd.Context(), version, to)
			if err != nil {
				return err
			}
			return o.Print(cmd.OutOrStdout(), statementRows(st))
		},
	}
	registryFlags(cmd, &registry)
	return cmd
}

func registryFlags(cmd *cobra.Command, r *artifact.Registry) {
	cmd.Flags().StringVar(&r.CertsDir, "certs-dir", "", "`folder` with a folder of certificates for each registry, like Docker's certs.d")
	cmd.Flags().StringSliceVar(&r.Insecure, "insecure-registries", nil, "`hosts` that may use plain HTTP, or a certificate that can't be verified")
}

// parseVersioned parses PLACE:VERSION. The returned place uses the current user's registry credentials.
func parseVersioned(argument string, r artifact.Registry) (artifact.Place, string, error) {
	colon := strings.LastIndexByte(argument, ':')
	if colon <= strings.LastIndexAny(argument, `/\`) {
		return artifact.Place{}, "", cli.UsageError{Err: fmt.Errorf("no version given: write it as in %s:1.2.0", argument)}
	}
	place, err := artifact.ParsePlace(argument[:colon])
	if err = cmp.Or(err, artifact.CheckVersion(argument[colon+1:])); err != nil {
		return place, "", cli.UsageError{Err: err}
	}
	r.DockerConfig = pluginlock.OwnCredentials()
	place.Registry = r
	return place, argument[colon+1:], nil
}

func statementRows(st *artifact.Statement) cli.Rows {
	r := cli.Rows{Header: []string{"name", "version", "platform", "sha256"}, Value: st}
	for _, platform := range slices.Sorted(maps.Keys(st.Platforms)) {
		r.Cells = append(r.Cells, []string{st.Name, st.Version, platform, st.Platforms[platform]})
	}
	return r
}
