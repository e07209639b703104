package policy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/clusteradmin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/authorizer/policytools"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// policyCluster is a snapshot of a cluster's shared policies, with a client to change them.
type policyCluster struct {
	policystore.State

	documents replica.Client
	// recovering is true if the user passed --recover. The command's token then gives access only to the shared documents.
	recovering bool
	// config is the path of a configuration file. The policy tools come from that file's authorizer, or by default from authorizer-opa.
	config string
}

// onCluster adds the --recover flag to cmd, and sets cmd.RunE to load the cluster's shared policies and pass them to run.
func (p *policies) onCluster(cmd *cobra.Command, run func(c *policyCluster, args []string) error) *cobra.Command {
	connect := clusteradmin.DocumentClient(p.Options, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		documents, err := connect()
		if err != nil {
			return err
		}
		defer documents.Masters.Close()
		recoverFile := clusteradmin.RecoverFile(cmd)
		c := &policyCluster{documents: documents, recovering: recoverFile != "", config: cmp.Or(p.config, recoverFile)}
		err = c.load(cmd.Context())
		if !c.recovering && (leader.IsStatus(err, http.StatusForbidden) || leader.IsStatus(err, http.StatusServiceUnavailable)) {
			return fmt.Errorf("%w; if no administrator gets in, run this as root on a master's machine, with --recover /etc/mezzo/master.hcl", err)
		}
		if err != nil {
			return err
		}
		return run(c, args)
	}
	return cmd
}

func (c *policyCluster) load(ctx context.Context) error {
	name, err := c.authorizerName(ctx)
	if err == nil {
		c.State, err = policystore.Load(ctx, c.documents, name)
	}
	return err
}

func (c *policyCluster) authorizerName(ctx context.Context) (policystore.Authorizer, error) {
	if c.recovering {
		spec, _, err := toolsOf(c.config, true)
		return policystore.Authorizer(spec.Name), err
	}
	name, uses, err := ClusterAuthorizer(ctx, c.client())
	if err == nil && !uses.Shared {
		return "", notShared(name)
	}
	return name, err
}

func (c *policyCluster) client() *client.Client { return &client.Client{Client: c.documents.Masters} }

// withTools starts an authorizer with the given policy files and teams document, and calls f with its tools. The document may be empty.
func (c *policyCluster) withTools(ctx context.Context, files policyset.Set, teams []byte, f func(*policytools.Tools) error) error {
	spec, _, err := toolsOf(c.config, true)
	if err != nil {
		return err
	}
	data, err := files.Encode()
	if err != nil {
		return err
	}
	return policytools.WithTools(ctx, spec, f,
		document.Document{Key: policystore.Authorizer(spec.Name).Key(), Version: 1, Audience: document.Cluster, Data: data},
		document.Document{Key: replica.Teams, Version: 1, Audience: document.Cluster, Data: teams},
	)
}

// checkSettings returns an error if the authorizer is configured to ignore pushed policies. With --recover, the command
// can't ask the master for the authorizer's settings, so checkSettings gets them from the local policy tools.
func (c *policyCluster) checkSettings(t *policytools.Tools) error {
	text, err := t.Settings()
	if err != nil {
		return err
	}
	var settings struct {
		Shared bool `json:"shared"`
		Bundle any  `json:"bundle"`
	}
	if json.Unmarshal(text, &settings) != nil || !settings.Shared || settings.Bundle != nil {
		return fmt.Errorf("according to %s, %w", c.config, notShared(c.Authorizer))
	}
	return nil
}
