package isolator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk"
	contract "github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/isolatorconv"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Facts are what an agent needs to know about an isolator before it uses it.
type Facts struct {
	contract.Contribution
	// Launches means that it can start containers.
	Launches bool
}

// maxContributed limits how many resources one plugin may contribute.
const maxContributed = 1000

// Facts asks the current process. It returns plugin.ErrDown if there is none.
func (i *Isolator) Facts(ctx context.Context) (Facts, error) {
	return i.facts(ctx, i.plugin.Conn(), i.plugin.Description())
}

// Hold calls judge with the facts about the current process, and about each later one before it's used. A process for
// which judge returns an error isn't used.
func (i *Isolator) Hold(ctx context.Context, judge func(Facts) error) error {
	i.mu.Lock()
	i.judge = judge
	i.mu.Unlock()
	facts, err := i.Facts(ctx)
	if errors.Is(err, plugin.ErrDown) {
		return nil // judge is called when a process starts
	}
	if err != nil {
		return err
	}
	return judge(facts)
}

// Launches reports whether the current process can start containers, or the last one could.
func (i *Isolator) Launches() bool { return launches(i.plugin.Description()) }

func launches(d *plugin.Description) bool {
	return d != nil && slices.Contains(d.Services, isolatorv1.LauncherService_ServiceDesc.ServiceName)
}

func contributes(d *plugin.Description) bool {
	return d == nil || slices.Contains(d.Services, isolatorv1.ContributorService_ServiceDesc.ServiceName)
}

// factsTimeout is how long a plugin may take to say what it contributes.
const factsTimeout = 30 * time.Second

func (i *Isolator) facts(ctx context.Context, conn grpc.ClientConnInterface, d *plugin.Description) (Facts, error) {
	f := Facts{Launches: launches(d)}
	if !contributes(d) {
		return f, nil
	}
	ctx, cancel := context.WithTimeout(ctx, factsTimeout)
	defer cancel()
	var told bool
	err := i.readContributions(ctx, conn, func(c contract.Contribution) bool {
		f.Contribution, told = c, true
		return false
	})
	if err == nil && !told {
		err = i.plugin.Bug("its stream of resources ended without a message")
	}
	return f, err
}

// Contributions calls changed with what the plugin contributes, and again after each change and restart of the plugin,
// until ctx ends.
func (i *Isolator) Contributions(ctx context.Context, changed func(contract.Contribution)) {
	_ = plugin.Follow(ctx, func() (done bool, err error) { // only fails when ctx ends
		if !contributes(i.plugin.Description()) {
			return true, nil // later processes won't either: Hold would reject them
		}
		err = i.readContributions(ctx, i.plugin.WaitingConn(), func(c contract.Contribution) bool {
			changed(c)
			return true
		})
		if err != nil && ctx.Err() == nil && sdk.CodeOf(err).Final() {
			i.logger.Warn("can't read what the plugin contributes", "error", err)
		}
		return false, nil
	})
}

// readContributions calls each with every message of one stream until each returns false.
func (i *Isolator) readContributions(ctx context.Context, conn grpc.ClientConnInterface, each func(contract.Contribution) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := isolatorv1.NewContributorServiceClient(conn).Resources(ctx, &isolatorv1.ResourcesRequest{})
	if err != nil {
		return i.plugin.Wrap(err)
	}
	for {
		response, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return i.plugin.Wrap(err)
		}
		c, err := i.contribution(response.GetContribution())
		if err != nil || !each(c) {
			return err
		}
	}
}

func (i *Isolator) contribution(p *isolatorv1.Contribution) (contract.Contribution, error) {
	if n := len(p.GetResources().GetItems()) + len(p.GetUnhealthy().GetItems()); n > maxContributed {
		return contract.Contribution{}, i.plugin.Bug("it contributes %d resources, more than %d", n, maxContributed)
	}
	c, err := isolatorconv.ContributionFromProto(p)
	if err == nil {
		err = checkContributed(c.Resources)
	}
	if err == nil {
		_, err = c.ParseAttributes()
	}
	if err == nil && !c.Resources.Contains(c.Unhealthy) {
		err = fmt.Errorf("%s is unhealthy, but it only has %s", c.Unhealthy, c.Resources)
	}
	if err != nil {
		return contract.Contribution{}, i.plugin.Bug("what it contributes: %w", err)
	}
	c.Message = display.Excerpt(c.Message, maxText)
	return c, nil
}

// checkContributed rejects resources that are reserved or have a volume. Operators and frameworks decide about those.
func checkContributed(all resource.Resources) error {
	for r := range all.All() {
		switch {
		case len(r.Name) > maxText:
			return fmt.Errorf("the name %.80q... is too long", r.Name)
		case len(r.Reservations) > 0:
			return fmt.Errorf("%s is reserved; only the operator can do that, with default_role", r)
		case r.Role != "":
			return fmt.Errorf("%s is allocated to a role", r)
		case r.Disk != nil || r.Shared || r.Revocable || r.Provider != "":
			return fmt.Errorf("%s is a volume, shared, revocable or from a resource provider, which a plugin can't contribute", r)
		}
	}
	return nil
}

// judged passes the facts about a new process to judge, and returns its error.
func (i *Isolator) judged(ctx context.Context, conn grpc.ClientConnInterface, d *plugin.Description) error {
	i.mu.Lock()
	judge := i.judge
	i.mu.Unlock()
	if judge == nil {
		return nil
	}
	facts, err := i.facts(ctx, conn, d)
	if err != nil {
		return err
	}
	return judge(facts)
}

// started is called with each process of the plugin but the first.
func (i *Isolator) started(ctx context.Context, conn grpc.ClientConnInterface, d *plugin.Description) error {
	if err := i.judged(ctx, conn, d); err != nil {
		return err
	}
	i.mu.Lock()
	recovered := i.recovered
	known := i.known.request(i.instance)
	i.mu.Unlock()
	if !recovered {
		return nil // the agent will call Recover
	}
	return i.restarted(ctx, isolatorv1.NewIsolatorServiceClient(conn), known)
}
