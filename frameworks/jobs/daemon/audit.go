package daemon

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// maxAuditMiB is 1 TiB.
const maxAuditMiB = 1 << 20

func (c *Config) checkAudit() error {
	if least := int64(audit.MinSize >> 20); c.AuditSizeMiB != 0 && (c.AuditSizeMiB < least || c.AuditSizeMiB > maxAuditMiB) {
		return fmt.Errorf("audit_size_mib must be from %d to %d", least, maxAuditMiB)
	}
	return nil
}

// openAudit opens the audit log. The caller must open the store first, because the store holds the lock on data_dir.
func (c *Config) openAudit(log *slog.Logger) *audit.Auditor {
	return audit.Open(c.DataDir, cmp.Or(c.AuditSizeMiB<<20, audit.DefaultSize), audit.Daemon{Kind: audit.Scheduler, Name: c.Advertise}, log)
}

// keepAddresses wraps api so that a forwarded request keeps its client's address. Otherwise, the leader's audit records
// would show the address of the scheduler that forwarded the request.
func (c *Config) keepAddresses(api http.Handler) (http.Handler, error) {
	if c.RaftKeyFile == "" {
		return api, nil
	}
	keys, err := listener.ReadSharedKeys(c.RaftKeyFile)
	return rest.KeepAddress(api, keys), err
}
