//go:build linux

package mesh

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
)

const identityFile = "wireguard.json"

// identity is the only state that the mesh keeps on disk. An agent that gets a new ID also gets a new key, because the
// lease for its old ID may still list the old key.
type identity struct {
	AgentID    string `json:"agent_id"`
	PrivateKey []byte `json:"private_key"`
}

// loadIdentity returns the zero identity if the file is missing or damaged. The agent then makes a new key, but keeps its address blocks.
func loadIdentity(dir string) identity {
	var id identity
	data, err := os.ReadFile(filepath.Join(dir, identityFile))
	if err != nil || json.Unmarshal(data, &id) != nil || len(id.PrivateKey) != wgtypes.KeyLen {
		return identity{}
	}
	return id
}

func newIdentity(dir, agentID string) (identity, error) {
	key, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		return identity{}, err
	}
	id := identity{AgentID: agentID, PrivateKey: key[:]}
	data, _ := json.Marshal(id) // marshaling plain values can't fail
	if err := atomicfile.Write(filepath.Join(dir, identityFile), data, 0o600); err != nil {
		return identity{}, fmt.Errorf("save the WireGuard key: %w", err)
	}
	return id, nil
}

func (id identity) key() wgtypes.Key { return wgtypes.Key(id.PrivateKey) }
