package config

import (
	"path/filepath"
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// secretWarnings returns a warning for each file with secrets that all users can read. Such files still work, as in Mesos.
func (s *Settings) secretWarnings() (warnings []string) {
	check := func(setting, path string) {
		if err := ownfolder.CheckSecret(setting, path); err != nil && !slices.Contains(warnings, err.Error()) {
			warnings = append(warnings, err.Error())
		}
	}
	checkBlocks := func(tls *TLS, blocks []*Authentication) {
		if tls != nil {
			check("key_file", tls.KeyFile)
		}
		for _, a := range blocks {
			check("credentials_file", a.CredentialsFile)
			check("key_file", a.KeyFile)
			check("scheduler_key_file", a.SchedulerKeyFile)
			check("client_secret_file", a.ClientSecretFile)
		}
	}
	if m := s.Master; m != nil {
		checkBlocks(m.TLS, m.Authentication)
	}
	if a := s.Agent; a != nil {
		checkBlocks(a.TLS, a.Authentication)
		check("join_token_file", a.JoinTokenFile)
		if path := string(a.Images.DockerConfig); filepath.IsAbs(path) {
			check("docker_config", path)
		}
	}
	return warnings
}
