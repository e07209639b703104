package join

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/certificate"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

// The endpoints of a Registrar.
const (
	// ClusterPath answers a GET with a Cluster.
	ClusterPath = "/enroll/cluster"
	// EnrollPath answers an Application with an Enrollment.
	EnrollPath = "/enroll/join"
	// LeavePath accepts a Departure, which revokes an agent's certificate.
	LeavePath = "/enroll/leave"
)

// Cluster is the public information about a cluster.
type Cluster struct {
	// CAs are the cluster's CAs, in DER.
	CAs []byte `json:"cas"`
	// AgentCAs are the CAs that this master has derived from its keys, in DER. It signs with the first one.
	AgentCAs []byte `json:"agent_cas,omitempty"`
	// Masters are the addresses of the masters' HTTP APIs.
	Masters []string `json:"masters"`
	// Network is the document that describes the cluster network, if the masters have one.
	Network []byte `json:"network,omitempty"`
}

// Application is a request to enroll a machine with a token from `mezzo cluster token`. Its CSRs are in DER.
type Application struct {
	Token  string `json:"token"` // the token's ID
	Secret []byte `json:"secret"`
	// CSR is for the agent's key, which identifies the machine.
	CSR []byte `json:"csr"`
	// MasterCSR and Hosts request a master's certificate. They're only used with a master's token.
	MasterCSR []byte   `json:"master_csr,omitempty"`
	Hosts     []string `json:"hosts,omitempty"`
	// DryRun asks only whether the master would accept the machine.
	DryRun bool `json:"dry_run,omitempty"`
}

// Enrollment is the response to an Application. After a dry run, only Cluster is set.
type Enrollment struct {
	Cluster

	// Certificate is the agent's certificate, in DER.
	Certificate []byte `json:"certificate,omitempty"`
	// MasterChain and ClusterKey are the contents of a new master's certificate file and cluster key file.
	MasterChain []byte `json:"master_chain,omitempty"`
	ClusterKey  []byte `json:"cluster_key,omitempty"`
}

// Departure is a request to revoke an enrolled agent's certificate. CSR proves that the sender has the certificate's key.
type Departure struct {
	Certificate []byte `json:"certificate"`
	CSR         []byte `json:"csr"`
}

// Registrar enrolls machines, and lets them leave. Only the leader may call Enroll and Leave.
type Registrar struct {
	// Call Authority.Follow before using the Registrar.
	Authority *Authority
	Audit     *auth.Auditor
	// Masters returns the addresses of the masters' HTTP APIs.
	Masters func() []string
	// ClusterKeyFile holds the key that new masters get. It's set only if join_key_file and raft_key_file are the same file.
	ClusterKeyFile string

	// counting serializes updates of tokens' use counts, so that concurrent joins don't conflict.
	counting sync.Mutex
	// Retire begins to mark the agents as gone that have registered with the named certificate, and reports whether any
	// are left. It's for agents that leave with a certificate that can't be revoked because it's no good. It can be nil.
	Retire func(certificate string) (pending bool)
}

// Describe answers a request to ClusterPath.
func (g *Registrar) Describe(w http.ResponseWriter, _ *http.Request, _ auth.Principal) error {
	answer(w, g.cluster(), nil)
	return nil
}

func (g *Registrar) cluster() Cluster {
	network := g.Authority.documents.Get(document.Key{Owner: "cluster", Name: "network"})
	c := Cluster{CAs: g.Authority.clusterCAs(), Masters: g.Masters(), Network: network.Data}
	for _, ca := range g.Authority.CAs() {
		c.AgentCAs = append(c.AgentCAs, ca.Raw...)
	}
	return c
}

// Enroll serves EnrollPath. Requests with a wrong token are cheap to reject: they take one hash and aren't logged.
func (g *Registrar) Enroll(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	var app Application
	if !decode(w, r, &app) {
		return nil
	}
	tokens, _ := g.Authority.tokens.Get() // a damaged document has no tokens
	grant, err := tokens.find(app.Token, app.Secret)
	if err != nil {
		answer(w, nil, err)
		return nil
	}
	entry := auth.Entry{Principal: auth.Principal{Name: "join-token:" + app.Token}, Address: r.RemoteAddr, Action: "JOIN_AGENT"}
	if grant.Role == MasterRole {
		entry.Action = "JOIN_MASTER"
	}
	var result Enrollment
	if entry.Object, result, err = g.enroll(r.Context(), app, grant); err != nil {
		entry.Denied = err.Error()
	}
	if err != nil || !app.DryRun {
		g.Audit.Record(r.Context(), entry)
	}
	answer(w, result, err)
	return nil
}

// enroll issues a machine's certificates. It counts the token's use last, so that a failed application doesn't use up the token.
func (g *Registrar) enroll(ctx context.Context, app Application, grant Grant) (name string, e Enrollment, err error) {
	csr, err := parseCSR(app.CSR)
	if err != nil {
		return "", e, refusal{fmt.Errorf("read the certificate request: %w", err)}
	}
	name, e.Cluster = nameFor(csr), g.cluster()
	if err := grant.admits(app.Token, name); err != nil {
		return name, e, err
	}
	if g.Authority.rotation().Pending {
		return name, e, refusal{errRotating}
	}
	if err := g.Authority.checkAgent(name, app.Token); err != nil {
		return name, e, refusal{fmt.Errorf("%w: %s", err, joinAgain)}
	}
	if grant.Role == MasterRole {
		if e.MasterChain, e.ClusterKey, err = g.equipMaster(app); err != nil {
			return name, e, refusal{err}
		}
	}
	if app.DryRun {
		return name, Enrollment{Cluster: e.Cluster}, nil
	}
	if e.Certificate, err = g.Authority.Enroll(csr, app.Token); err != nil || !grant.counts(name) {
		return name, e, err
	}
	return name, e, g.count(ctx, app.Token, name)
}

func (g *Registrar) equipMaster(app Application) (chain, key []byte, err error) {
	ca, _ := replica.Decode[certificate.CA](g.Authority.documents, CAKey).Get() // a damaged document has no key
	if ca.Key == nil || g.ClusterKeyFile == "" {
		return nil, nil, errors.New("this cluster wasn't set up by `mezzo cluster init`, so add masters by hand: see docs/masters.md")
	}
	csr, err := parseCSR(app.MasterCSR)
	if err != nil {
		return nil, nil, fmt.Errorf("read the master's certificate request: %w", err)
	}
	if chain, err = ca.Issue(csr.PublicKey, app.Hosts, time.Now(), g.Authority.conf.Lifetime); err != nil {
		return nil, nil, err
	}
	key, err = os.ReadFile(g.ClusterKeyFile)
	return chain, key, err
}

func (g *Registrar) count(ctx context.Context, id, name string) error {
	g.counting.Lock()
	defer g.counting.Unlock()
	return edit(ctx, g.Authority.documents, TokensKey, func(t *Tokens) error {
		grant := t.ByID[id] // a deleted token gives the zero Grant, which counts as expired
		if err := grant.admits(id, name); err != nil || !grant.counts(name) {
			return err
		}
		grant.UsedBy = append(grant.UsedBy, name)
		t.ByID[id] = grant
		return nil
	})
}

// Leave answers a request to LeavePath.
func (g *Registrar) Leave(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	var d Departure
	if !decode(w, r, &d) {
		return nil
	}
	var cert *x509.Certificate
	csr, err := parseCSR(d.CSR)
	if err == nil {
		cert, err = g.Authority.authentic(d.Certificate, csr)
		// A certificate's name is a hash of its key, so the key alone proves which agent is leaving.
		if err != nil && g.Retire != nil && g.Retire(nameFor(csr)) {
			answer(w, nil, errors.New("the agent is being marked as gone")) // the client asks again
			return nil
		}
	}
	if err == nil && !isEnrolled(cert) { // other agents keep their tokens, so they could rejoin and leave until RevokedKey is full
		err = errors.New("only a machine that `mezzo cluster join` has added can revoke its own certificate")
	}
	if err != nil {
		answer(w, nil, refusal{err})
		return nil
	}
	name := cert.Subject.CommonName
	if !g.Authority.Revoked(name) {
		left := max(time.Until(cert.NotAfter), g.Authority.conf.Lifetime) // a newer certificate may exist for the same key
		err = edit(r.Context(), g.Authority.documents, RevokedKey, func(all *Revocations) error { all.Add(name, time.Now().Add(left)); return nil })
		if err == nil {
			g.Audit.Record(r.Context(), auth.Entry{Principal: auth.Principal{Name: name}, Address: r.RemoteAddr, Action: "REVOKE_AGENT", Object: name})
		}
	}
	answer(w, struct{}{}, err)
	return nil
}

// decode reads a request's body. If it returns false, it has already sent an error response.
func decode(w http.ResponseWriter, r *http.Request, into any) bool {
	err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxMessage)).Decode(into)
	if err != nil {
		http.Error(w, fmt.Sprintf("the request must be JSON of at most %d bytes", maxMessage), http.StatusBadRequest)
	}
	return err == nil
}

// answer writes the result or the error. A refusal becomes a 403. Any other error becomes a 503, which clients retry.
func answer(w http.ResponseWriter, result any, err error) {
	switch {
	case errors.As(err, &refusal{}):
		http.Error(w, err.Error(), http.StatusForbidden)
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(result) // on error, the client retries
	}
}
