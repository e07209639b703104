package main

import (
	"fmt"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// useData puts the data of both daemons into one folder. If dir is empty, it changes nothing.
func useData(s *config.Settings, dir string) error {
	if dir == "" {
		return nil
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("--data: %w", err)
	}
	if err := ownfolder.Make("--data", dir, 0o755); err != nil { // its owner could replace the daemons' folders later
		return err
	}
	s.Master.DataDir = filepath.Join(dir, "master")
	s.Agent.WorkDir = filepath.Join(dir, "agent")
	return nil
}
