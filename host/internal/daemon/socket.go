package daemon

import (
	"errors"
	"os"
	"path/filepath"
)

// agentSocket returns the path of a master's Unix socket for agents. It is short even if data_dir is long.
func agentSocket(dataDir string) string {
	return filepath.Join(masterSockets(dataDir)+".agents", "socket")
}

func masterSockets(dataDir string) string {
	return filepath.Join(runtimeRoot(), "master-"+shortName(dataDir))
}

// RemoveSockets removes the sockets of a master that was killed and won't start again.
func RemoveSockets(dataDir string) error {
	return errors.Join(os.RemoveAll(masterSockets(dataDir)), os.RemoveAll(filepath.Dir(agentSocket(dataDir))))
}
