package daemon

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

func TestConnectionsLeaveFilesForTheRest(t *testing.T) {
	t.Parallel()
	for _, most := range []int{0, 100, 1 << 30} {
		c := &config.Master{MaxHTTPConnections: most}
		if agents, web := agentConnections(c), masterHTTPConnections(c); agents <= 0 || agents+web >= openFiles() {
			t.Errorf("%d agents and %d clients share %d files", agents, web, openFiles())
		}
	}
}
