package listener

import (
	"testing"
)

func TestConnectionsLeaveFilesForTheRest(t *testing.T) {
	t.Parallel()
	for _, most := range []int{0, 100, 1 << 30} {
		if agents, web := AgentConnections(most, false), MasterHTTPConnections(most); agents <= 0 || agents+web >= OpenFiles() {
			t.Errorf("%d agents and %d clients share %d files", agents, web, OpenFiles())
		}
	}
}
