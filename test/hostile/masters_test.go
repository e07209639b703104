//go:build linux

package hostile

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A tenant can neither change the masters nor get their secret.
func TestOnlyAdministratorsManageMasters(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	for _, path := range []string{"/masters/join?master=127.0.0.1:1", "/masters/leave?dry_run=true&master=" + c.Address, "/registry/backup", "/master/registry/backup/"} {
		for method, want := range map[string]int{http.MethodPost: http.StatusForbidden, http.MethodGet: http.StatusMethodNotAllowed} {
			if r := cluster.Ask(t, method, c.Address, path, "", nil, mallory.Header()...); r.Status != want {
				t.Errorf("%s %s: %v", method, path, r)
			}
		}
	}
	if r := c.Mezzo("registry", "show", "-o", "json"); r.Status != 0 || strings.Contains(r.Stdout, "secret") {
		t.Errorf("registry show: %s", r)
	}
}

func TestEveryBackupIsAudited(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	if r := cluster.Ask(t, http.MethodPost, c.Address, "/registry/backup?dry_run=true&master=x", "", nil, c.Site.Operator.Header()...); r.Status != http.StatusOK {
		t.Fatal(r)
	}
	if !strings.Contains(c.Master.Output(), "BACK_UP_REGISTRY") {
		t.Error("the audit log lacks the backup")
	}
}

// Each list needs new connections to all masters, so a tenant that asks nonstop could use up the machine's ports.
func TestListsOfMastersArePaced(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	const lists, each = 25, 20 * time.Millisecond
	began := time.Now()
	for range lists {
		if r := cluster.Ask(t, http.MethodGet, c.Address, "/masters", "", nil, mallory.Header()...); r.Status != http.StatusOK {
			t.Fatal(r)
		}
	}
	if took := time.Since(began); took < lists*each { // a slow machine can't make this fail
		t.Errorf("%d lists took only %s", lists, took)
	}
}
