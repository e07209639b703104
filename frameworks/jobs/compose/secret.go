package compose

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"os"
	"path"
	"slices"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func (s *service) secrets() {
	for _, reference := range take(&s.config.Secrets) {
		name := take(&reference.Source)
		file := below("/run/secrets", cmp.Or(take(&reference.Target), name))
		secret := job.Secret{Name: s.storeSecret(name), File: file, Mode: fileMode(take(&reference.Mode))}
		secret.Owner = fileOwner(take(&reference.UID), take(&reference.GID))
		s.task.Secrets = append(s.task.Secrets, secret)
		s.warnOfLeftovers(s.key("secrets", name), reference)
	}
}

// storeSecret returns a secret's name in the cluster. Unless the secret is external, it also adds the secret to t.result.
func (t *translator) storeSecret(name string) string {
	definition, k := types.FileObjectConfig(t.model.Secrets[name]), key{"secrets", name}
	t.used[k.String()] = true
	if definition.External {
		t.inform(k, "it must be one of your team's secrets; if it's missing, store it with `mezzo job secret set %s`", definition.Name)
		return definition.Name
	}
	if slices.ContainsFunc(t.result.Secrets, func(s Secret) bool { return s.Name == definition.Name }) {
		return definition.Name
	}
	switch value, err := t.content(definition); {
	case err != nil:
		t.refuse(k, "%v", err)
	case len(value) == 0 || len(value) > job.MaxSize:
		t.refuse(k, "it has %d bytes; give it a value of up to %d KiB", len(value), job.MaxSize>>10)
	default:
		t.result.Secrets = append(t.result.Secrets, Secret{Name: definition.Name, Value: value})
	}
	return definition.Name
}

func (t *translator) content(definition types.FileObjectConfig) ([]byte, error) {
	if definition.File != "" {
		value, err := os.ReadFile(definition.File)
		if err != nil {
			return nil, fmt.Errorf("%w; create the file, or correct its path", err)
		}
		return value, nil
	}
	if name := definition.Environment; name != "" && definition.Content == "" {
		if _, set := t.model.Environment[name]; !set {
			return nil, fmt.Errorf("the variable %s isn't set; set it in the environment or in .env", name)
		}
	}
	return []byte(definition.Content), nil
}

func (s *service) configs() {
	for _, reference := range take(&s.config.Configs) {
		name := take(&reference.Source)
		definition, k := types.FileObjectConfig(s.model.Configs[name]), key{"configs", name}
		s.used[k.String()] = true
		target := below("/", cmp.Or(take(&reference.Target), name))
		// Upload large configs, because a job's size is limited. Embed small ones, because only embedded files can have a custom mode.
		const largestInJob = 8 << 10
		info, err := os.Stat(definition.File)
		switch {
		case bool(definition.External):
			s.refuse(k, "Mezzo has no external configs; give it a file or content, or make it an external secret")
		case err == nil && (info.IsDir() || info.Size() > largestInJob):
			s.upload(definition.File, target, true)
			s.checkUploadedMode(name, reference.Mode)
		default:
			owner := fileOwner(take(&reference.UID), take(&reference.GID))
			s.configFile(definition, k, job.File{Path: target, Mode: fileMode(take(&reference.Mode)), Owner: owner})
		}
		s.warnOfLeftovers(s.key("configs", name), reference)
	}
}

func (s *service) configFile(definition types.FileObjectConfig, k key, file job.File) {
	content, err := s.content(definition)
	switch {
	case err != nil:
		s.refuse(k, "%v", err)
	case utf8.Valid(content):
		file.Content = string(content)
	default:
		file.Base64 = base64.StdEncoding.EncodeToString(content)
	}
	s.task.FileBlocks = append(s.task.FileBlocks, file)
}

func below(folder, target string) string {
	if path.IsAbs(target) {
		return target
	}
	return path.Join(folder, target)
}

// fileMode converts a file's mode. As under Docker, the default is world-readable, because many entrypoints switch to another user.
func fileMode(mode *types.FileMode) job.Mode {
	if mode == nil {
		return job.ReadableMode
	}
	return job.Mode(fmt.Sprintf("%04o", int64(*mode)))
}

// fileOwner combines a user ID and a group ID. It returns "" if both are empty. A single missing ID defaults to 0, as under Docker.
func fileOwner(uid, gid string) job.Owner {
	if uid+gid == "" {
		return ""
	}
	return job.Owner(cmp.Or(uid, "0") + ":" + cmp.Or(gid, "0"))
}
