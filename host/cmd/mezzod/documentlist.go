package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func newDocument(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{Use: "document", Short: "Show the documents that the masters share with all machines", GroupID: cli.DaemonGroup}
	cmd.AddCommand(newDocumentList(o), newDocumentGet(o))
	return cmd
}

func newDocumentList(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Short: "List the shared documents", Args: cli.Args(cobra.NoArgs),
		Long: `Lists the shared documents, such as the logins, the teams and the policies. The revision is a hash of a document's content.
Private documents aren't listed; 'mezzo registry show' has their names.`,
		Example: "  mezzo document list",
	}
	connect := clusteradmin.DocumentClient(o, cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := connect()
		if err != nil {
			return err
		}
		defer c.Masters.Close()
		all, err := c.List(cmd.Context())
		if err != nil {
			return err
		}
		rows := cli.Rows{Header: []string{"document", "version", "revision", "audience", "bytes"}, Value: all}
		for _, d := range all {
			rows.Cells = append(rows.Cells, []string{d.Key.String(), fmt.Sprint(d.Version), d.Revision, string(d.Audience), fmt.Sprint(d.Size)})
		}
		return o.Print(cmd.OutOrStdout(), rows)
	}
	return cmd
}

func newDocumentGet(o *cli.Options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "get OWNER/NAME", Short: "Print a shared document", Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Prints the content of a shared document as it is stored. With -o json, it prints the version too, and the content is in base64.
The shipped policies allow this only to administrators.`,
		Example: "  mezzo document get mezzo/teams | jq .",
	}
	connect := clusteradmin.DocumentClient(o, cmd)
	cmd.RunE = func(cmd *cobra.Command, a []string) error {
		key, err := parseDocumentKey(a[0])
		if err != nil {
			return cli.UsageError{Err: err}
		}
		c, err := connect()
		if err != nil {
			return err
		}
		defer c.Masters.Close()
		d, err := c.Get(cmd.Context(), key)
		switch {
		case err != nil:
			return err
		case d.Version == 0:
			return fmt.Errorf("there is no document %s; see `mezzo document list`", key)
		case o.Output == "json":
			return o.Print(cmd.OutOrStdout(), cli.Rows{Value: d})
		}
		_, err = cmd.OutOrStdout().Write(d.Data)
		return err
	}
	return cmd
}

func parseDocumentKey(text string) (document.Key, error) {
	owner, name, found := strings.Cut(text, "/")
	if !found {
		return document.Key{}, errors.New("name the document as OWNER/NAME, such as mezzo/teams")
	}
	key := document.Key{Owner: owner, Name: name}
	return key, key.Validate()
}
