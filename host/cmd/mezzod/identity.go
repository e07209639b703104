package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/identity"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

func newIdentity(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{Use: "identity", Short: "Manage the keys that sign tasks' identity tokens", GroupID: cli.DaemonGroup}
	cmd.AddCommand(newIdentityKeys(o), newIdentityRotate(o), newIdentityDrop(o))
	return cmd
}

func newIdentityKeys(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "keys", Short: "List the signing keys and their issuer", Args: cli.Args(cobra.NoArgs),
		Long: `Lists the keys that the masters publish. The current key signs tokens. The next key is published early, so that services
have it before it signs. A retired key stays until its tokens have expired.`,
		Example: "  mezzo identity keys\n  mezzo identity keys -o json | jq -r .issuer",
		RunE:    func(cmd *cobra.Command, _ []string) error { return showIdentityKeys(o, cmd, nil) },
	}
}

func newIdentityRotate(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "rotate", Short: "Sign with the next key from now on", Args: cli.Args(cobra.NoArgs),
		Long: `Retires the current key, signs with the next one, and publishes a new next key. Existing tokens stay valid. The masters also do
this by themselves, after identity_key_lifetime.

If the cluster has no keys yet, the command creates them.`,
		Example: "  mezzo identity rotate",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showIdentityKeys(o, cmd, &identity.Change{Rotate: true})
		},
	}
}

func newIdentityDrop(o *cli.Options) *cobra.Command {
	return &cobra.Command{
		Use: "drop ID...", Short: "Delete compromised keys at once", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: `Deletes keys, and replaces them if they are the current or the next one. Services reject their tokens as soon as they fetch the
keys again. Running tasks get a valid token with their next renewal, within a third of identity_token_lifetime.

All keys are stored together, so if a master's disk was exposed, drop all of them in one command.`,
		Example: "  mezzo identity drop 5d41402abc4b2a76",
		RunE: func(cmd *cobra.Command, ids []string) error {
			return showIdentityKeys(o, cmd, &identity.Change{Drop: ids})
		},
	}
}

// showIdentityKeys applies the given change, if any, and then prints the identity keys.
func showIdentityKeys(o *cli.Options, cmd *cobra.Command, change *identity.Change) error {
	listing, err := fetchIdentityKeys(o, cmd, change)
	if err != nil {
		return err
	}
	rows := cli.Rows{
		Header: []string{"key", "state", "since", "until"}, Value: listing,
		Empty: "No keys yet. The first token creates them, and so does `mezzo identity rotate`.",
	}
	for _, k := range listing.Keys {
		rows.Cells = append(rows.Cells, []string{k.ID, string(k.State), k.Since.Format(time.RFC3339), k.Until.Format(time.RFC3339)})
	}
	if o.Output != "json" && listing.Issuer != "" {
		fmt.Fprintf(cmd.OutOrStdout(), "Issuer: %s\n\n", listing.Issuer)
	}
	return o.Print(cmd.OutOrStdout(), rows)
}

func fetchIdentityKeys(o *cli.Options, cmd *cobra.Command, change *identity.Change) (listing identity.Listing, err error) {
	c, err := o.Client()
	if err != nil {
		return listing, err
	}
	defer c.Close()
	request := leader.Request{Method: http.MethodGet, Path: identity.KeysPath}
	if change != nil {
		request.Method, request.Header = http.MethodPost, http.Header{"Content-Type": {"application/json"}}
		request.Body, _ = json.Marshal(change) // can't fail: it has only strings
	}
	err = c.AskJSON(cmd.Context(), nil, request, &listing)
	return listing, err
}
