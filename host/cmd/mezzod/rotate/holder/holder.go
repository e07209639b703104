// Package holder is the part of `mezzo cluster rotate` for whatever else holds the cluster's keys, or is known to whoever has them.
// docs/reference/rotation.md lists all that. Only the package rotate imports it.
package holder

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/cli/account"
	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/machine"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/identity"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/savedlogin"
)

// Rotation is one change of the cluster's keys. All its methods can be repeated.
type Rotation struct {
	Driver      *rollout.Driver
	Options     *cli.Options
	Compromised bool
	// Dir is a private folder for new secrets. Secrets that are there already are reused, so it must be this rotation's own.
	Dir string
	// CA is the new CA, in PEM.
	CA []byte
}

// Plan says which tasks will restart. It changes nothing.
func (r Rotation) Plan(ctx context.Context) (lines []string, _ error) {
	all, err := r.askSchedulers(ctx, "", nil)
	if names := slices.Sorted(maps.Keys(all.Holders)); len(names) > 0 {
		lines = append(lines, "These jobs hold keys, so their instances restart: "+strings.Join(names, ", ")+".")
	}
	if r.Compromised {
		lines = append(lines, "All administrators get new secrets, which are saved on this machine.")
	}
	return lines, err
}

// Begin makes this machine's logins trust both CAs. After a compromise, it also ends the administrators' secrets.
func (r Rotation) Begin(ctx context.Context) error {
	err := account.EditSaved(r.Options, func(l *savedlogin.Login) {
		if l.CA != "" && !strings.Contains(l.CA, string(r.CA)) {
			l.CA += string(r.CA)
		}
	})
	if err != nil || !r.Compromised {
		return err
	}
	r.Driver.Say("The administrators' new secrets go into %s. If your login fails from now on, use `mezzo login --secret-file`.", r.Dir)
	return r.replaceAdminSecrets(ctx)
}

func (r Rotation) replaceAdminSecrets(ctx context.Context) error {
	return r.Driver.Retry(ctx, func(ctx context.Context) error {
		return account.ReplaceAdminSecrets(ctx, r.Options, r.Driver.Client().Client, r.Dir)
	})
}

// Finish replaces the remaining keys, once the old cluster key can't read them anymore. It returns what people still have to do.
func (r Rotation) Finish(ctx context.Context) (notes []string, _ error) {
	err := account.EditSaved(r.Options, func(l *savedlogin.Login) {
		if l.CA != "" {
			l.CA = string(r.CA)
		}
	})
	if err != nil {
		return nil, err
	}
	if err := r.Driver.Retry(ctx, r.replaceIdentityKeys); err != nil {
		return nil, fmt.Errorf("replace the keys of identity tokens: %w", err)
	}
	query := ""
	if r.Compromised {
		query = "compromised"
		// Replace the secrets again, because whoever had the old key could undo what Begin did.
		if err := r.replaceAdminSecrets(ctx); err != nil {
			return nil, fmt.Errorf("replace the administrators' secrets: %w", err)
		}
		if err := r.renewIdentityTokens(ctx); err != nil {
			return nil, fmt.Errorf("renew the tasks' identity tokens: %w", err)
		}
	}
	all, err := r.askSchedulers(ctx, query, nil)
	if err != nil {
		return nil, err
	}
	if err := r.restart(ctx, all.Holders); err != nil {
		return nil, err
	}
	return r.notes(ctx, all.Secrets)
}

// replaceIdentityKeys drops the next key, which old backups have too, and retires the current one. After a compromise, it drops all.
func (r Rotation) replaceIdentityKeys(ctx context.Context) error {
	c := r.Driver.Client()
	var old identity.Listing
	if err := c.GetJSON(ctx, nil, identity.KeysPath, &old); err != nil || len(old.Keys) == 0 {
		return err
	}
	var drop identity.Change
	for _, k := range old.Keys {
		if r.Compromised || k.State == identity.Next {
			drop.Drop = append(drop.Drop, k.ID)
		}
	}
	for _, change := range []identity.Change{drop, {Rotate: true}} {
		body, _ := json.Marshal(change) // can't fail
		if err := c.Post(ctx, identity.KeysPath, body); err != nil {
			return err
		}
	}
	return nil
}

// renewIdentityTokens restarts the agents, which then get new tokens for all their tasks. The tasks keep running.
func (r Rotation) renewIdentityTokens(ctx context.Context) error {
	d := r.Driver
	machines, _, _, err := d.Machines(ctx)
	if err != nil {
		return err
	}
	return d.InOrder(ctx, machines, d.Pace().BatchSize(len(machines)), func(ctx context.Context, batch []*rollout.Machine) error {
		return rollout.OnEach(batch, func(m *rollout.Machine) error { return d.Restart(ctx, m, "rotate", fleet.AgentKind) })
	})
}

// restart replaces the jobs' instances. It waits for each, so that a service with replicas keeps answering.
func (r Rotation) restart(ctx context.Context, jobs map[string]group.Holder) error {
	for name, before := range jobs {
		r.Driver.Say("Restarting %s.", name)
		isReady := func(now group.Holdings) bool { return now.Holders[name].Missing <= before.Missing }
		for _, id := range before.Instances {
			if _, err := r.askSchedulers(ctx, "restart="+url.QueryEscape(id), isReady); err != nil {
				return fmt.Errorf("restart %s: %w", name, err)
			}
		}
	}
	return nil
}

// askSchedulers repeats a request until it succeeds, and its answer passes isReady, which may be nil.
func (r Rotation) askSchedulers(ctx context.Context, query string, isReady func(group.Holdings) bool) (all group.Holdings, _ error) {
	c := r.Driver.Client()
	err := r.Driver.Retry(ctx, func(ctx context.Context) error {
		api, err := machine.FindLeadingScheduler(ctx, group.Client{Login: c.Client})
		if err != nil {
			return err
		}
		at, err := c.AgentAt(api)
		if err != nil {
			return err
		}
		all = group.Holdings{} // decoding would keep the maps' earlier entries
		err = c.PostJSON(ctx, at, "/v1/rotate?"+query, &all)
		if err == nil && isReady != nil && !isReady(all) {
			return errors.New("the new instance isn't ready; see `mezzo job status`")
		}
		return err
	})
	return all, err
}

func (r Rotation) notes(ctx context.Context, secrets map[string][]string) ([]string, error) {
	notes := []string{
		"Give the new CA to all that have a copy of the old one: browsers, MEZZO_CA_FILE, and services that check identity tokens.",
	}
	frameworks, _, err := r.Driver.Client().Frameworks(ctx)
	for _, f := range frameworks {
		if info := f.GetFrameworkInfo(); info.GetName() != "jobs-"+info.GetPrincipal() {
			notes = append(notes, fmt.Sprintf("The framework %q of %q has a copy, too.", info.GetName(), info.GetPrincipal()))
		}
	}
	if !r.Compromised {
		return notes, err
	}
	notes = append(notes, "Give the administrators their new secrets from "+r.Dir+".",
		"Look for strangers in `mezzo user list`. Users who have chosen their own secrets must change them.",
		"Change all secrets that the teams have stored, and any in the masters' configuration:")
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		notes = append(notes, fmt.Sprintf("  team %s: %q", name, secrets[name]))
	}
	return append(notes, "Any certificates from ACME are being replaced and revoked. `mezzo job status JOB` shows if an order fails.",
		"What else to check is in docs/reference/rotation.md."), err
}
