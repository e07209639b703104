package machine

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/doctor"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/bootstrap"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policystore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// Admin is the first user of a cluster.
const Admin = "admin"

// InitOptions describe a new cluster.
type InitOptions struct {
	Options

	// Name is the name of the caller's saved login. By default, it's the address.
	Name string
	// Seed creates the master's registry with the given documents in it. The master must not be running.
	Seed func(conf *config.Master, log *slog.Logger, changes ...document.Change) error
}

// Init creates a cluster with this machine as its first master, and signs the caller in. If the machine has already
// created a cluster, Init only starts the daemons that aren't running.
func (m *Machine) Init(ctx context.Context, o InitOptions) error {
	return m.setUp(ctx, o.Options, founding{m, o})
}

type founding struct {
	*Machine
	InitOptions
}

func (f founding) plan(ctx context.Context, r *record) error {
	r.Kind, r.Origin, r.Port = MasterKind, byInit, cmp.Or(r.Port, DefaultPort)
	f.chooseAddress(ctx, r)
	if err := cmp.Or(checkAddress(r), certificate.Machine(r.hosts()).Check()); err != nil {
		return err
	}
	r.Masters = []string{r.at(masterPort)}
	return f.foundNetwork(ctx, r)
}

func (f founding) resume(r *record) error {
	if !r.Restored.IsZero() && r.Origin == byInit && r.State != member {
		return fmt.Errorf("a restore has begun on this machine; run it again with --restore and --key, or undo it with %s", f.command("leave --force"))
	}
	if r.Origin == byInit {
		return nil
	}
	return fmt.Errorf("this machine already belongs to the cluster at %s. Nothing changed. To start its daemons, run %s. "+
		"To create another cluster here, first run %s", r.Masters[0], f.command("join"), f.command("leave"))
}

// prepare creates the cluster's CA, configuration and registry. It always starts over, because an interrupted attempt
// may have lost the CA's key. That key exists only in memory until the registry has stored it.
func (f founding) prepare(ctx context.Context, r *record) error {
	if _, err := setAside(f.dataDir(master), f.dataDir(scheduler)); err != nil {
		return err
	}
	cluster, err := bootstrap.Found(f.identity(r))
	if err != nil {
		return err
	}
	r.Fingerprint = cluster.Fingerprint
	if err := f.configure(ctx, r); err != nil {
		return err
	}
	changes, err := f.firstDocuments(r)
	if err != nil {
		return err
	}
	settings, err := config.Load(f.configFile(master))
	if err != nil {
		return err
	}
	if err := f.Seed(settings.Master, slog.New(slog.DiscardHandler), append(changes, cluster.CA)...); err != nil {
		return fmt.Errorf("create the registry: %w", err)
	}
	if err := os.MkdirAll(f.dataDir(scheduler), 0o700); err != nil {
		return fmt.Errorf("create the job scheduler's folder: %w", err)
	}
	return writeFile(filepath.Join(f.dataDir(scheduler), team.FounderFile), nil, 0o600)
}

// firstDocuments returns a new cluster's logins, teams, schedulers and policies. It also writes the administrator's secret to a file.
func (f founding) firstDocuments(r *record) ([]document.Change, error) {
	logins, secret := user.First(Admin)
	if err := writeFile(f.secretFile(), []byte(secret+"\n"), 0o600); err != nil {
		return nil, err
	}
	policies, err := policystore.Initial(authorizer, Admin, time.Now())
	return append(policies,
		inJSON(replica.Logins, document.Masters, logins),
		inJSON(replica.Teams, document.Cluster, team.First(Admin)),
		inJSON(replica.Schedulers, document.Masters, team.Schedulers{Schedulers: []team.Address{r.scheduler()}}),
	), err
}

func inJSON(key document.Key, audience document.Audience, value any) document.Change {
	data, _ := json.Marshal(value) // can't fail for these documents
	return document.Change{Key: key, Audience: audience, Data: data}
}

// finish runs a test container, creates the first join token, and signs the caller in.
func (f founding) finish(ctx context.Context, r *record, result *Result) error {
	secret, err := readLine(f.secretFile())
	if err != nil {
		return fmt.Errorf("read the administrator's secret: %w", err)
	}
	c, err := f.newClient(r, Admin, secret)
	if err != nil {
		return err
	}
	defer c.Close()
	result.Findings = doctor.Trial{File: f.configFile(agent), Login: c, New: true}.Run(ctx)
	token, err := bootstrap.CreateToken(ctx, replica.Client{Masters: c.Client}, bootstrap.DefaultTokenOptions())
	if err != nil {
		return fmt.Errorf("create the first token: %w", err)
	}
	result.Token, result.TokenExpires, result.SecretFile = token.String(), token.Expires, f.secretFile()
	f.signIn(ctx, r, cmp.Or(f.Name, r.Address), Admin, secret)
	return nil
}
