package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/doctor"
)

// Options are what Init and Join have in common.
type Options struct {
	Settings

	// Foreground runs the daemons until ctx ends, instead of leaving them to systemd.
	Foreground bool
	// Timeout is how long the daemons may take to become ready.
	Timeout time.Duration
	// Report is called once the machine is ready.
	Report func(Result) error

	// brought lists the files that the operator may have copied to a new machine for a restore. checkUnused ignores them.
	brought []string
}

// Result describes a machine that is ready.
type Result struct {
	// Changed is false if the machine was already set up and running.
	Changed bool `json:"changed"`
	// New is set if this command has finished setting the machine up.
	New         bool     `json:"new"`
	Kind        Kind     `json:"kind"`
	Address     string   `json:"address"`
	Masters     []string `json:"masters"`
	Fingerprint string   `json:"fingerprint"`
	// PublicMaster is the host:port at which clients reach this machine's master from outside, if it has a public address.
	PublicMaster string `json:"public_master,omitempty"`
	// Token is a join token for agents, valid until TokenExpires. It's only set when Init creates the cluster.
	Token        string    `json:"token,omitempty"`
	TokenExpires time.Time `json:"token_expires,omitzero"`
	// SecretFile is the path of the file with the administrator's secret. It's only set when Init creates the cluster.
	SecretFile string `json:"secret_file,omitempty"`
	// Restored is the time of the backup, and Agents lists the host names of the backup's agents. Both are only set
	// when Restore creates the cluster.
	Restored time.Time `json:"restored,omitzero"`
	Agents   []string  `json:"agents,omitempty"`
	// Findings are the results of doctor.Trial, which runs right after a machine joins or creates a cluster. The
	// daemons keep running even if a finding is an error.
	Findings []doctor.Finding `json:"findings,omitempty"`
}

// procedure is the set of steps that differ between Init, Restore and Join.
type procedure interface {
	// plan fills in r, the future content of a new machine's machine.json. It changes nothing on the machine or in the cluster.
	plan(ctx context.Context, r *record) error
	// resume returns an error if this command conflicts with the setup that an earlier command recorded in r.
	resume(r *record) error
	// prepare creates the machine's keys, data and configuration.
	prepare(ctx context.Context, r *record) error
	// finish runs once, when the daemons first become ready.
	finish(ctx context.Context, r *record, result *Result) error
}

func (m *Machine) setUp(ctx context.Context, o Options, p procedure) (err error) {
	supervisor := newSupervisor(m)
	if m.services = (systemd{}); o.Foreground {
		m.services = supervisor
	}
	r, unlock, err := m.begin(ctx, o, p)
	if err != nil {
		return err
	}
	unlock = sync.OnceFunc(unlock)
	defer unlock()
	if err := m.replaceEmptyLocks(ctx, r); err != nil {
		return err
	}
	if r.State == member && supervisor.anyRunning(ctx) {
		result, err := m.startStopped(ctx, o, p, r, unlock)
		if err != nil {
			return err
		}
		return o.Report(result)
	}
	if o.Foreground {
		defer func() { err = errors.Join(err, supervisor.close(ctx)) }()
	}
	result, err := m.bringUp(ctx, o, p, r, unlock)
	if err == nil {
		err = o.Report(result)
	}
	if err != nil || !o.Foreground {
		return err
	}
	if supervisor.wait(ctx); ctx.Err() != nil {
		m.say("Stopping the daemons. Tasks keep running, and the same command starts the machine again.")
	}
	return nil
}

// begin locks the machine and returns its record. On a new machine, nothing is changed until all checks have passed.
func (m *Machine) begin(ctx context.Context, o Options, p procedure) (r *record, unlock func(), err error) {
	var planned *record
	if !exists(m.recordFile()) {
		if planned, err = m.plan(ctx, o, p); err != nil {
			return nil, nil, err
		}
	}
	if err := m.makeFolders(); err != nil {
		return nil, nil, err
	}
	if unlock, err = m.lock(); err != nil {
		return nil, nil, err
	}
	switch r, err = m.load(); {
	case err != nil:
	case r != nil:
		err = m.resume(ctx, o, p, r)
	case planned != nil:
		r, err = planned, m.takeOver(ctx, planned)
	default:
		err = errors.New("the machine has just left its cluster; run the command again")
	}
	if err != nil {
		unlock()
	}
	return r, unlock, err
}

// plan returns the record for a new machine, or says why the machine can't be set up.
func (m *Machine) plan(ctx context.Context, o Options, p procedure) (*record, error) {
	hostname, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("find this machine's name: %w", err)
	}
	if err := m.checkUnused(ctx, o.brought...); err != nil {
		return nil, err
	}
	r := &record{Settings: o.Settings, Hostname: hostname}
	if err := p.plan(ctx, r); err != nil {
		return nil, err
	}
	choosePorts(r, socketTables)
	if !o.Foreground {
		err = checkUnits(ctx, r.Kind)
	}
	if err := errors.Join(err, m.checkPrograms(r), m.checkOffer(r), checkOfferedPorts(r)); err != nil {
		return nil, err
	}
	// Skip daemons that systemd is already running, because takeOver stops them and so frees their ports.
	return r, checkPorts(r, slices.DeleteFunc(r.Kind.daemons(), func(d daemon) bool { return m.runsUnit(ctx, d) }))
}

func (m *Machine) runsUnit(ctx context.Context, d daemon) bool {
	return m.installed() && hasSystemd() && systemd{}.running(ctx, d)
}

// takeOver stops any daemons that are running with the package's default configuration, and sets their data aside. Then
// it saves r as the new machine's machine.json.
func (m *Machine) takeOver(ctx context.Context, r *record) error {
	if m.installed() && hasSystemd() {
		if err := stopAll(ctx, systemd{}); err != nil {
			return err
		}
	}
	folders, err := setAside(m.dataDirs()...)
	if len(folders) > 0 {
		m.say("Stopped the cluster that this machine has run by itself. Its data is now in %s.", strings.Join(folders, " and "))
	}
	if err != nil {
		return err
	}
	return m.advance(r, preparing)
}

// resume checks whether this command can continue the setup that an earlier command recorded in r.
func (m *Machine) resume(ctx context.Context, o Options, p procedure, r *record) error {
	if r.State == leaving || r.State == left {
		return fmt.Errorf("this machine is in the middle of leaving its cluster; finish that with %s", m.command("leave --yes"))
	}
	if r.State == following {
		return fmt.Errorf("this machine is in the middle of following its restored cluster; finish that with %s", m.command("follow "+r.Masters[0]))
	}
	if err := p.resume(r); err != nil {
		return err
	}
	if flag := o.differsFrom(r); flag != "" {
		return fmt.Errorf("this machine was set up with another %s, as %s shows. Nothing changed. Leave the flag out, or first run %s",
			flag, m.recordFile(), m.command("leave"))
	}
	if o.Foreground {
		return nil
	}
	return checkUnits(ctx, r.Kind)
}

// bringUp finishes any remaining setup, starts the daemons, and waits until they're ready. It calls unlock before it returns.
func (m *Machine) bringUp(ctx context.Context, o Options, p procedure, r *record, unlock func()) (Result, error) {
	defer unlock()
	m.adviseOnFirewalls(ctx, r)
	if r.State != preparing {
		if err := m.replaceShipped(ctx, r); err != nil {
			return Result{}, err
		}
	}
	stopped := m.stopped(ctx, r)
	if err := checkPorts(r, stopped); err != nil {
		return Result{}, err
	}
	if r.State == preparing {
		if err := p.prepare(ctx, r); err != nil {
			return Result{}, err
		}
		if err := m.syncFolders(); err != nil {
			return Result{}, err
		}
		if err := m.advance(r, starting); err != nil {
			return Result{}, err
		}
	}
	if r.State == starting { // from now on, the machine's cluster can't change, so it's safe to restore that cluster's volumes
		if err := m.returnVolumes(r); err != nil {
			return Result{}, err
		}
	}
	for _, d := range r.Kind.daemons() {
		if err := m.services.start(ctx, d); err != nil {
			return Result{}, err
		}
	}
	if r.State == starting {
		return m.complete(ctx, o, p, r)
	}
	unlock()
	if o.Foreground {
		o.Timeout = 0 // wait forever: a timeout would stop this master, and the other masters may need it for a majority
	}
	result := m.resultOf(r)
	result.Changed = len(stopped) > 0
	return result, m.await(ctx, r, o.Timeout, m.healthChecks(r)...)
}

func (m *Machine) stopped(ctx context.Context, r *record) []daemon {
	return slices.DeleteFunc(r.Kind.daemons(), func(d daemon) bool { return m.services.running(ctx, d) })
}

// complete waits for the started daemons to become ready, and then records that the machine is a member of the cluster.
func (m *Machine) complete(ctx context.Context, o Options, p procedure, r *record) (Result, error) {
	steps := slices.Concat(m.groupSteps(r), m.healthChecks(r), m.revisionChecks(r), m.healthChecks(r))
	if err := m.await(ctx, r, o.Timeout, steps...); err != nil {
		err = fmt.Errorf("%w. When that is fixed, run this command again, which needs no token. To give up, run %s", err, m.command("leave"))
		if r.Origin == byJoin && errors.Is(err, errGaveUp) {
			err = withFirewallAdvice(err, r)
		}
		return Result{}, err
	}
	result := m.resultOf(r)
	result.Changed, result.New = true, true
	if err := p.finish(ctx, r, &result); err != nil {
		return Result{}, err
	}
	return result, m.advance(r, member)
}

func (m *Machine) resultOf(r *record) Result {
	return Result{Kind: r.Kind, Address: r.Address, Masters: m.knownMasters(r), Fingerprint: r.Fingerprint, PublicMaster: r.publicMaster()}
}
