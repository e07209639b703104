package policy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/admin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/report"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	pluginv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/plugin/v1"
)

// toolSetup returns the authorizer that provides the policy tools, and the shared documents that it should load. With --shared,
// the documents come from the cluster. Otherwise, they come from a daemon's local copy, and --config selects the daemon.
func (p *policies) toolSetup(cmd *cobra.Command, paths []string) (plugin.Spec, []document.Document, error) {
	spec, settings, err := toolsOf(p.config, p.shared)
	switch {
	case err != nil:
		return spec, nil, err
	case p.shared:
		documents, err := p.clusterDocuments(cmd.Context(), spec, paths)
		return spec, documents, err
	}
	documents, err := daemonDocuments(settings)
	if errors.Is(err, fs.ErrPermission) { // only warn, so that non-root users can still check policy files
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning: only root can read the daemon's shared teams and policies. If it has any, pass --shared.")
		return spec, nil, nil
	}
	return spec, documents, err
}

// toolsOf returns the authorizer in a configuration file. If file is empty, it returns authorizer-opa, with only the shared option set.
func toolsOf(file string, shared bool) (_ plugin.Spec, settings *config.Settings, err error) {
	settings = &config.Settings{Plugins: []config.Plugin{{Kind: "authorizer", Name: "opa"}}}
	if file != "" {
		if settings, err = config.Load(file); err != nil {
			return plugin.Spec{}, nil, err
		}
	}
	specs, err := admin.AllSpecs(settings)
	if err != nil {
		return plugin.Spec{}, nil, err
	}
	for _, s := range specs {
		switch {
		case s.Kind != "authorizer":
			continue
		case file == "" && shared:
			s.Config = sharedSetting{}
		case file == "":
			s.Config = nil // the default authorizer has no config block
		}
		return s, settings, nil
	}
	return plugin.Spec{}, nil, fmt.Errorf("%s has no authorizer", file)
}

type sharedSetting struct{ plugin.Values }

// JSON implements plugin.Config.
func (sharedSetting) JSON(*pluginv1.Block) ([]byte, error) { return []byte(`{"shared":true}`), nil }

// daemonDocuments returns a daemon's local copy of the shared documents. s is that daemon's configuration.
func daemonDocuments(s *config.Settings) ([]document.Document, error) {
	dir := ""
	if s.Master != nil {
		dir = daemon.DocumentDir(s.Master.DataDir)
	} else if s.Agent != nil {
		dir = daemon.DocumentDir(s.Agent.WorkDir)
	}
	stored, err := replica.Open(dir)
	return stored.All(), err
}

// clusterDocuments returns the cluster's teams. If no paths are given and the authorizer uses pushed policies, it returns those too.
func (p *policies) clusterDocuments(ctx context.Context, tools plugin.Spec, paths []string) ([]document.Document, error) {
	c, err := p.Client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	name, uses, err := ClusterAuthorizer(ctx, c)
	switch {
	case err != nil:
		return nil, err
	case !uses.SharedTeams:
		return nil, notShared(name)
	}
	masters := replica.Client{Masters: c.Client}
	teams, err := masters.Get(ctx, replica.Teams)
	if err != nil || !uses.Shared || len(paths) > 0 {
		return existing(teams), err
	}
	pushed, err := masters.Get(ctx, name.Key())
	pushed.Owner = tools.Name
	return existing(teams, pushed), err
}

// hasSharedTeams reports whether the cluster's authorizer uses shared teams, and the user may read them. It returns no
// error, because the command's later steps report any failure.
func (p *policies) hasSharedTeams(cmd *cobra.Command) bool {
	c, err := p.Client()
	if err != nil {
		return false
	}
	defer c.Close()
	if _, uses, err := ClusterAuthorizer(cmd.Context(), c); err != nil || !uses.SharedTeams {
		return false
	}
	if _, err = (replica.Client{Masters: c.Client}).Get(cmd.Context(), replica.Teams); leader.IsStatus(err, http.StatusForbidden) {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning: you may not read the shared teams, so whatever they allow counts as newly denied.")
		return false
	}
	return true
}

// ClusterAuthorizer returns the name of the leading master's authorizer, and which shared documents it uses. The name
// is empty without an authorizer.
func ClusterAuthorizer(ctx context.Context, c *client.Client) (name policystore.Authorizer, uses report.Policies, _ error) {
	var plugins []plugin.Status
	if err := c.GetJSON(ctx, nil, "/plugins", &plugins); err != nil {
		return "", uses, fmt.Errorf("ask the master about its authorizer: %w", err)
	}
	for _, s := range plugins {
		if s.Kind == "authorizer" {
			name = policystore.Authorizer(s.Name)
		}
		if s.Policies != nil {
			uses = *s.Policies
		}
	}
	return name, uses, nil
}

// notShared returns the error for a cluster whose masters don't use shared policies.
func notShared(name policystore.Authorizer) error {
	if name == "" {
		return errors.New(`the master has no authorizer; add plugin "authorizer" "opa" with shared = true in its config block to each daemon`)
	}
	return fmt.Errorf("the authorizer doesn't use shared policies; on each machine, set shared = true in the config block of "+
		"plugin \"authorizer\" %q, remove a bundle block if it has one, and reload the plugin", name)
}

func existing(documents ...document.Document) []document.Document {
	return slices.DeleteFunc(documents, func(d document.Document) bool { return d.Version == 0 })
}
