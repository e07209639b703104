//go:build linux

package bootstrap

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/host/internal/link/transport"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterca"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

func (m *master) certificate() *x509.Certificate {
	return must(tls.LoadX509KeyPair(m.files().Cert, m.files().Key)).Leaf
}

func TestCertificatesRenew(t *testing.T) {
	t.Parallel()
	m, machine := found(t, "6s"), newMachine(t)
	joined := must(Join(t.Context(), m.token(join.AgentRole, 1, time.Hour), machine))
	agent := startAgent(t, machine, m.http)
	m.awaitActiveAgents(1)
	outlive := func() {
		time.Sleep(max(time.Until(m.certificate().NotAfter), time.Until(agentCertificate(machine).NotAfter)) + time.Second)
	}
	if left := time.Until(m.certificate().NotAfter); left > 6*time.Second {
		t.Fatalf("the master's certificate has %s left", left)
	}
	outlive()
	m.awaitLeader() // this opens a new connection, which needs the renewed certificate
	if cert := agentCertificate(machine); time.Now().After(cert.NotAfter) || cert.Subject.CommonName != joined.Name {
		t.Errorf("the agent's certificate is for %s, until %s", cert.Subject, cert.NotAfter)
	}

	agent.stop(syscall.SIGKILL)
	m.stop(syscall.SIGKILL)
	outlive()
	m.start()
	agent.start()
	m.awaitActiveAgents(1)
	check(t, m.certificate().VerifyHostname("master.example"))
}

func TestCASurvivesRotationAndLostFiles(t *testing.T) {
	t.Parallel()
	m, late := found(t, "720h"), newMachine(t)
	token := m.token(join.AgentRole, 2, time.Hour)
	must(Join(t.Context(), token, late))
	restart := func(keys string) {
		m.stop(syscall.SIGTERM)
		check(t, os.WriteFile(m.KeyFile, []byte(keys), 0o600))
		check(t, os.RemoveAll(m.TLSDir)) // as on the machine that a backup is restored to
		m.start()
		m.awaitLeader()
	}
	old, next, issuer := string(must(os.ReadFile(m.KeyFile))), hex.EncodeToString(random(clusterKeySize)), agentCertificate(m.Machine).Issuer
	restart(next + "\n" + old)
	startAgent(t, m.Machine, m.http)
	eventually(t, "the agent has moved to the new key", func() bool { return agentCertificate(m.Machine).Issuer.CommonName != issuer.CommonName })
	restart(next)
	m.awaitActiveAgents(1)
	if !clusterca.Matches(must(clusterca.Fetch(t.Context(), m.http)), token.Fingerprint) {
		t.Error("the CA has changed")
	}
	must(Join(t.Context(), token, newMachine(t)))

	agent := startAgent(t, late, m.http)
	eventually(t, "the agent that has missed the rotation says what to do", func() bool {
		return strings.Contains(agent.log(), "`mezzo cluster join` with a new token")
	})
	check(t, Leave(t.Context(), late.WorkDir, []string{m.http}))
}

func TestAgentFollowsReplacedMasters(t *testing.T) {
	t.Parallel()
	first, machine, ctx := found(t, "720h"), newMachine(t), t.Context()
	token := first.token(join.AgentRole, 1, time.Hour)
	name := must(Join(ctx, token, machine)).Name
	agent := startAgent(t, machine, first.http)
	first.awaitActiveAgents(1)

	second := first.add()
	must(Try(ctx, &Token{ID: token.ID, Role: token.Role, Masters: []string{second.http}, Fingerprint: token.Fingerprint, secret: token.secret}, machine))
	eventually(t, "the agent has heard of the second master", func() bool {
		copied, err := replica.Open(filepath.Join(machine.WorkDir, "documents"))
		return err == nil && strings.Contains(string(copied.Get(transport.MastersKey).Data), second.http)
	})
	_, _ = first.call(http.MethodPost, "/masters/leave?master="+first.raft) // the response may be lost when the master steps down
	eventually(t, "the second master leads", func() bool { return strings.Contains(second.log(), "this master is the leader") })
	first.stop(syscall.SIGTERM)
	second.awaitActiveAgents(1)
	agent.stop(syscall.SIGKILL)
	second.awaitActiveAgents(0)
	agent.start()
	second.awaitActiveAgents(1)

	token.Masters = []string{second.http}
	_, err := Join(ctx, token, newMachine(t))
	wantError(t, err, "is used up")

	for range 2 {
		check(t, Leave(ctx, machine.WorkDir, []string{first.http, second.http}))
	}
	second.awaitActiveAgents(0)
	agent.stop(syscall.SIGKILL) // the agent may already have exited, because it has left the cluster
	agent.start()
	eventually(t, "the master refuses the agent", func() bool { return strings.Contains(second.log(), name+" has left the cluster") })
	_, err = Join(ctx, second.token(join.AgentRole, 1, time.Hour), machine)
	wantError(t, err, "has left the cluster")
}

func TestAdministratorRevokes(t *testing.T) {
	t.Parallel()
	m, machine := found(t, "720h"), newMachine(t)
	name := must(Join(t.Context(), m.token(join.AgentRole, 1, time.Hour), machine)).Name
	startAgent(t, m.Machine, m.http)
	agent := startAgent(t, machine, m.http)
	m.awaitActiveAgents(2)
	wantError(t, Revoke(t.Context(), m.client(), "node7"), "is not the name")
	check(t, Revoke(t.Context(), m.client(), name))
	m.awaitActiveAgents(1)
	eventually(t, "the agent says what to do", func() bool { return strings.Contains(agent.log(), "mezzo cluster leave") })
}
