package rotate

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/client/fleet"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/rollout"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// phase says what the masters do with the new key. An interrupted phase is repeated.
type phase int

const (
	// planning changes nothing. It shows whether a master's machine can receive a key.
	planning phase = iota
	accepting
	using
	dropping
	// replacingCA comes last, because the masters share the CA's key with whoever has a key that they accept.
	replacingCA
	// finishing is the rest, once the old keys are gone.
	finishing
)

// Result is what a rotation has made.
type Result struct {
	Fingerprint string `json:"fingerprint"`
	// Folder has the new key, the new CA and a backup.
	Folder string `json:"folder"`
	// Absent has the host names of the machines that didn't take part.
	Absent []string `json:"absent,omitempty"`
	Notes  []string `json:"notes"`
}

// Run takes the cluster through the remaining phases.
func (r *Rotation) Run(ctx context.Context, d *rollout.Driver) (Result, error) {
	r.d = d
	d.Say("The new key is in %s, and the new CA has the fingerprint %s.", r.Path(keyFile), clusterca.Fingerprint(r.clusterCA))
	if err := r.holders().Begin(ctx); err != nil {
		return Result{}, err
	}
	phases := map[phase]func(context.Context) error{accepting: r.accept, using: r.use, dropping: r.drop, replacingCA: r.replaceCA}
	for r.state.Phase < finishing {
		if err := phases[r.state.Phase](ctx); err != nil {
			return Result{}, err
		}
		r.state.Phase++
		if err := r.store(ctx, "continue"); err != nil {
			return Result{}, err
		}
	}
	return r.finish(ctx)
}

func (r *Rotation) accept(ctx context.Context) error {
	r.d.Say("Phase 1 of 4: the masters accept the new key.")
	return r.changeMasters(ctx)
}

func (r *Rotation) use(ctx context.Context) error {
	r.d.Say("Phase 2 of 4: the cluster uses the new key.")
	if err := r.changeMasters(ctx); err != nil {
		return err
	}
	if err := r.renewAgents(ctx); err != nil { // this also makes the agents trust the new CA
		return err
	}
	_, _, err := r.backUp(ctx)
	return err
}

func (r *Rotation) drop(ctx context.Context) error {
	r.d.Say("Phase 3 of 4: the masters drop the old key.")
	if err := r.changeMasters(ctx); err != nil {
		return err
	}
	return r.awaitMasters(ctx, r.acceptsNoOtherKey)
}

func (r *Rotation) replaceCA(ctx context.Context) error {
	r.d.Say("Phase 4 of 4: the masters change to the new CA, and drop the old one.")
	if err := r.storeCA(ctx); err != nil {
		return fmt.Errorf("replace the CA: %w", err)
	}
	if err := r.awaitMasters(ctx, r.showsNewCA); err != nil {
		return err
	}
	if err := r.changeMasters(ctx); err != nil {
		return err
	}
	return r.awaitMasters(ctx, r.trustsNoOtherCA)
}

func (r *Rotation) finish(ctx context.Context) (Result, error) {
	if err := r.renewAgents(ctx); err != nil { // this makes the agents drop the old CA
		return Result{}, err
	}
	notes, err := r.holders().Finish(ctx)
	if err != nil {
		return Result{}, err
	}
	_, absent, err := r.agents(ctx)
	if err == nil {
		err = r.d.Retry(ctx, r.revokeTokens)
	}
	if err != nil {
		return Result{}, err
	}
	if err := r.saveCAs(); err != nil {
		return Result{}, fmt.Errorf("save the CA: %w", err)
	}
	r.state.Pending, r.state.Agents = false, namesOf(absent)
	if r.state.Compromised || len(absent) == 0 {
		r.state.Rotation = join.Rotation{}
	}
	if err := r.store(ctx, "finish"); err != nil {
		return Result{}, err
	}
	_ = os.Remove(r.Path(secretCAFile)) // it has no secret that the key and the backup beside it lack
	// A cluster from the earlier backup would first have to finish this rotation.
	if _, _, err := r.backUp(ctx); err != nil {
		notes = append(notes, fmt.Sprintf("The backup is from before the end of the rotation, so make another one (%v).", err))
	}
	notes = append(notes, fmt.Sprintf("Older backups need the old key. The masters keep it in %s%s.", keyFile+oldKeysMark, r.state.ID))
	return Result{clusterca.Fingerprint(r.clusterCA), r.Path(""), hostsOf(absent), append(r.explain(absent), notes...)}, nil
}

// changeMasters brings the files on the masters' machines to the current phase, and restarts the daemons that read them.
func (r *Rotation) changeMasters(ctx context.Context) error {
	return r.d.InOrder(ctx, r.masters, 1, func(ctx context.Context, batch []*rollout.Machine) error {
		m := batch[0]
		r.d.Say("Changing %s.", m)
		if err := r.sendKeys(ctx, m, r.state.Phase); err != nil {
			return fmt.Errorf("on %s: %w", m, err)
		}
		return r.d.Restart(ctx, m, "rotate", fleet.MasterKind, fleet.SchedulerKind)
	})
}

func (r *Rotation) sendKeys(ctx context.Context, m *rollout.Machine, p phase) error {
	change := keyChange{ID: r.state.ID, Phase: p, CA: r.ca.Certificate}
	err := r.d.Retry(ctx, func(ctx context.Context) error {
		_, chain, err := r.ask(ctx, m)
		if err == nil {
			change.SealedKey, err = seal(r.key, chain[0])
		}
		return err
	})
	if err != nil {
		return err
	}
	return r.d.Call(ctx, m, "rotate/keys", change, nil)
}

// renewAgents renews the certificates on the plan's machines. It waits for those that are still looking for the new leader.
func (r *Rotation) renewAgents(ctx context.Context) error {
	r.d.Say("Renewing the agents' certificates.")
	return rollout.OnEach(r.machines, func(m *rollout.Machine) error {
		var der []byte
		if err := r.d.Call(ctx, m, "rotate/renew", struct{}{}, &der); err != nil {
			return err
		}
		if cert, err := x509.ParseCertificate(der); err != nil || cert.CheckSignatureFrom(r.agentCA) != nil {
			return errors.New("the agent's certificate isn't from the new key")
		}
		return nil
	})
}

func (r *Rotation) revokeTokens(ctx context.Context) error {
	return replica.Edit(ctx, r.documents(), join.TokensKey, document.Masters, "revoke all tokens", func(all *join.Tokens) error {
		for id, grant := range all.ByID {
			grant.Revoked = true
			all.ByID[id] = grant
		}
		return nil
	})
}

// ask returns what a machine's master says about the cluster, and its certificates. No agent is in between, so none can forge them.
func (r *Rotation) ask(ctx context.Context, m *rollout.Machine) (cluster join.Cluster, chain []*x509.Certificate, _ error) {
	u, err := r.d.Client().Parse(m.Daemon(fleet.MasterKind).Name)
	if err != nil {
		return cluster, nil, rollout.Final(err)
	}
	r.d.Client().Close() // only a new connection shows the current certificates
	resp, err := r.d.Client().Send(ctx, u, leader.Request{Method: http.MethodGet, Path: join.ClusterPath})
	if err != nil {
		return cluster, nil, fmt.Errorf("connect to the master: %w", err)
	}
	body, err := leader.Read(resp)
	if err == nil {
		err = json.Unmarshal(body, &cluster)
	}
	if len(cluster.Masters) > len(r.masters) { // a master without the new key would be cut off
		err = fmt.Errorf("the cluster has a master that isn't in the plan: it has %s", strings.Join(cluster.Masters, ", "))
	}
	return cluster, resp.TLS.PeerCertificates, err
}

// awaitMasters waits until what each running master shows passes a check.
func (r *Rotation) awaitMasters(ctx context.Context, check func(_ join.Cluster, own *x509.Certificate) error) error {
	return rollout.OnEach(r.masters, func(m *rollout.Machine) error {
		return r.d.Retry(ctx, func(ctx context.Context) error {
			cluster, chain, err := r.ask(ctx, m)
			if err != nil {
				return err
			}
			return check(cluster, chain[0])
		})
	})
}

func (k keys) acceptsNoOtherKey(cluster join.Cluster, _ *x509.Certificate) error {
	if !slices.Equal(cluster.AgentCAs, k.agentCA.Raw) {
		return errors.New("the master still accepts the old key")
	}
	return nil
}

func (k keys) showsNewCA(_ join.Cluster, own *x509.Certificate) error {
	if own.CheckSignatureFrom(k.clusterCA) != nil {
		return errors.New("the master's certificate isn't from the new CA")
	}
	return nil
}

func (k keys) trustsNoOtherCA(cluster join.Cluster, _ *x509.Certificate) error {
	cas, err := x509.ParseCertificates(cluster.CAs)
	if slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return isClusterCA(ca) && !ca.Equal(k.clusterCA) }) {
		return errors.New("the master still trusts the old CA")
	}
	return err
}
