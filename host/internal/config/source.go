package config

import (
	"slices"

	"github.com/hashicorp/hcl/v2"

	"github.com/mezzo-cluster/mezzo/host/internal/artifact"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
)

func (p *Plugin) sourceFields() []field {
	return []field{
		text("source", &p.Source).and(func() error {
			_, err := artifact.ParsePlace(p.Source)
			return err
		}),
		text("version", &p.Version).and(func() error { return artifact.CheckVersion(p.Version) }),
		texts("trusted_keys", &p.TrustedKeys).and(func() error {
			for _, key := range p.TrustedKeys {
				if _, err := artifact.ParseKey(key); err != nil {
					return err
				}
			}
			return nil
		}),
	}
}

// registryFields returns the fields that a plugin's registry block shares with the images block.
func (i *Images) registryFields() []field {
	return slices.DeleteFunc(i.fields(), func(f field) bool {
		return !slices.Contains([]string{"mirrors", "insecure_registries", "certs_dir", "allowed_redirects", "download_attempts", "docker_config"}, f.name)
	})
}

func (p *Plugin) registry(block *hcl.Block, eval *hcl.EvalContext) hcl.Diagnostics {
	p.Registry = new(newImages())
	_, diags := decode(block.Body, eval, p.Registry.registryFields())
	return diags
}

// checkSource reports settings that are missing or not allowed, depending on whether the plugin block has a source.
func (p *Plugin) checkSource() (diags hcl.Diagnostics) {
	source, has := p.config.places["source"]
	unwanted, why := []string{"version", "trusted_keys", "registry"}, "%s is only for plugins with a source."
	if has {
		unwanted, why = []string{"binary", "sha256"}, "A plugin with a source can't have %s. Its program and checksum come from the source."
	}
	for _, name := range unwanted {
		if at, ok := p.config.places[name]; ok {
			diags = append(diags, mistake(at, "Unexpected "+name, why, name))
		}
	}
	if _, ok := p.config.places["version"]; has && !ok {
		diags = append(diags, mistake(source, "Missing version", `A plugin with a source needs one, such as version = "1.2.0".`))
	}
	if has && len(p.TrustedKeys) == 0 {
		diags = append(diags, mistake(source, "No trusted key", `A plugin with a source needs its vendor's public key: trusted_keys = ["RW..."].`))
	}
	return diags
}

// SourceOf returns a plugin's source, or nil if its program is local.
func (s *Settings) SourceOf(p Plugin) (*artifact.Source, error) {
	if p.Source == "" {
		return nil, nil //nolint:nilnil // a nil source means that the program is local
	}
	place, err := artifact.ParsePlace(p.Source)
	if err != nil {
		return nil, err
	}
	i := newImages()
	if p.Registry != nil {
		i = *p.Registry
	} else if s.Agent != nil {
		i = s.Agent.Images
	}
	place.Registry = artifact.Registry{
		Mirrors: i.Mirrors, Insecure: i.InsecureRegistries, CertsDir: i.CertsDir, Redirects: i.AllowedRedirects,
		Attempts: i.DownloadAttempts, DockerConfig: string(i.DockerConfig),
	}
	source := &artifact.Source{Place: place, Kind: p.Kind, Name: p.Name, Keys: p.TrustedKeys, Version: p.Version}
	source.SignatureOnly = clusterfile.IsShared(p.config.places["version"])
	if locked := s.lock.Plugins[LockKey(p.Kind, p.Name)]; locked.Version == p.Version && !source.SignatureOnly {
		source.Pins = locked.Platforms
	}
	return source, nil
}
