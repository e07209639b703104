package policy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"time"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// adoptTimeout is how long the leading master may take to check the updated policies and to run their tests.
const adoptTimeout = 3 * time.Minute

// Adoption makes a cluster's shipped policies follow the release. The authorizer on the leading master makes the update itself.
type Adoption struct {
	cluster policyCluster
	update  policystore.Update
}

// Stored returns a cluster's shared policies. The state has no files if the masters don't use any.
func Stored(ctx context.Context, documents replica.Client) (policystore.State, error) {
	c := policyCluster{documents: documents}
	name, uses, err := ClusterAuthorizer(ctx, c.client())
	if err != nil || !uses.Shared {
		return policystore.State{}, err
	}
	return policystore.Load(ctx, documents, name)
}

// PlanAdoption finds out what this release changes in a cluster's policies. It changes nothing.
func PlanAdoption(ctx context.Context, documents replica.Client) (*Adoption, error) {
	state, err := Stored(ctx, documents)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's policies: %w", err)
	}
	shipped, err := policystore.Shipped()
	if err != nil {
		return nil, err
	}
	return &Adoption{cluster: policyCluster{State: state, documents: documents}, update: state.UpdateTo(version.Source, shipped)}, nil
}

// Pending reports whether Apply has anything to do.
func (a *Adoption) Pending() bool {
	return len(a.update.Had) > 0 && (a.cluster.Following == nil || !maps.Equal(a.cluster.Files, a.update.Files))
}

// Show prints which files change, and which stay as the site has left them.
func (a *Adoption) Show(w io.Writer) {
	if !a.Pending() {
		return
	}
	fmt.Fprintln(w, "The shipped policies will follow the release:")
	for _, f := range policystore.Compare(a.cluster.Files, a.update.Files) {
		fmt.Fprintf(w, "  %-7s  %s\n", f.Change, cli.Escape(f.File))
	}
	for _, name := range a.update.Edited {
		fmt.Fprintf(w, "  kept     %s, which is edited; `mezzo doctor --security` shows the difference\n", cli.Escape(name))
	}
	for _, name := range a.update.Deleted {
		fmt.Fprintf(w, "  omitted  %s, which was deleted\n", cli.Escape(name))
	}
}

// Apply asks for the update, and waits until it's stored. It's idempotent.
func (a *Adoption) Apply(ctx context.Context, w io.Writer) error {
	if !a.Pending() {
		return nil
	}
	c := &a.cluster
	request := c.Follow(policystore.Following{Releases: a.update.Had})
	if _, err := c.documents.Write(ctx, "make the shipped policies follow the release", request); err != nil {
		return fmt.Errorf("make the shipped policies follow the release: %w", err)
	}
	for end := time.Now().Add(adoptTimeout); time.Now().Before(end); {
		if err := backoff.Sleep(ctx, pushPoll); err != nil {
			return err
		}
		switch now, err := policystore.Load(ctx, c.documents, c.Authorizer); {
		case err != nil:
			return fmt.Errorf("wait for the update of the shipped policies: %w", err)
		case now.Following == nil:
		case now.Following.Failure != nil:
			return fmt.Errorf("the shipped policies weren't updated: %s; the masters try again after each `mezzo policy push`",
				cli.Escape(now.Following.Failure.Reason))
		case now.Following.Updated != "":
			fmt.Fprintf(w, "The shipped policies are those of %s, and follow the release.\n", cli.Escape(now.Following.Updated))
			return nil
		}
	}
	return errors.New("the leading master hasn't updated the shipped policies yet; it does once it runs this release, with its authorizer")
}
