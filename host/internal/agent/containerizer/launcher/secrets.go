package launcher

import (
	"context"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/secret"
)

// Limits on the references of a container. A short reference can stand for a long secret.
const (
	maxReferences    = 100
	maxResolvedBytes = 2 * secret.MaxValue
	// maxReferenceBytes limits a name and its key together. Tenants share the plugin, which can need many times a path's size in memory.
	maxReferenceBytes = 4 << 10
)

// reference is a secret that a container needs, and a function that puts its value in place.
type reference struct {
	*containerizer.SecretReference
	set      func([]byte)
	variable bool
}

// resolveSecrets looks up the secrets that a container refers to. Their values are only in its Spec, which is never saved.
func (l *Launcher) resolveSecrets(ctx context.Context, c *container, _ *merged) error {
	s, room := &c.spec, maxResolvedBytes
	all := references(s)
	switch {
	case len(all) == 0:
		return nil
	case slices.ContainsFunc(all, func(r reference) bool { return isToken(r.SecretReference) }):
		return fmt.Errorf("the secret %q can only be a volume, because the agent has to renew the token", secret.IdentityName)
	case l.config.Secrets == nil:
		return fmt.Errorf("the task refers to the secret %.100q in a secret store, and this agent has no secret plugin", all[0].Name)
	case len(all) > maxReferences:
		return fmt.Errorf("the task refers to %d secrets; the limit is %d", len(all), maxReferences)
	case slices.ContainsFunc(all, func(r reference) bool { return len(r.Name)+len(r.Key) > maxReferenceBytes }):
		return fmt.Errorf("the name and key of a secret are too long; the limit is %d bytes in total", maxReferenceBytes)
	}
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	token, err := l.tokenForSecrets(ctx, c)
	if err != nil {
		return fmt.Errorf("look up the secret %.100q: %w", all[0].Name, err)
	}
	c.wait("the secret plugin")
	defer c.wait("")
	for _, r := range all {
		value, err := l.config.Secrets.Resolve(ctx, secret.ResolveRequest{
			Name: r.Name, Key: r.Key, Role: s.Role, Principal: s.Principal, Framework: s.Framework, Task: s.Task, Container: s.ID, Token: token,
		})
		switch room -= len(value); {
		case err != nil:
			return fmt.Errorf("look up the secret %.100q: %w", r.Name, err)
		case room < 0:
			return fmt.Errorf("the task's secrets have more than %d bytes together", maxResolvedBytes)
		case r.variable && slices.Contains(value, 0):
			return fmt.Errorf("the secret %.100q has a zero byte, so it can't be a variable: use a volume", r.Name)
		}
		if err := l.chargeSecrets(c, maxResolvedBytes-room); err != nil {
			return err
		}
		r.set(value)
	}
	return nil
}

// tokenForSecrets returns the container's identity token for the secret plugin. It's empty if the plugin wants none, or if the container
// has no identity.
func (l *Launcher) tokenForSecrets(ctx context.Context, c *container) (string, error) {
	if l.config.SecretAudience == nil || !c.spec.Scheduled {
		return "", nil
	}
	c.wait("the secret plugin")
	audience, err := l.config.SecretAudience(ctx)
	if err != nil || audience == "" {
		return "", err
	}
	token, err := l.awaitToken(ctx, c, audience)
	return token.JWT, err
}

// trimSpec drops the parts of the Spec that can be large or have secrets. Only the launch needs them. A timer or a slow clean-up can keep
// the container in memory after its task has ended, and nobody is charged for these parts then.
func (c *container) trimSpec() {
	c.mu.Lock()
	c.size = launchSize{} // the launch may have failed before fixSize
	c.mu.Unlock()
	s := &c.spec
	s.Command, s.Probes, s.Volumes, s.LocalVolumes = containerizer.Command{}, nil, nil, nil
	s.Labels, s.URIs, s.Rlimits, s.Networks, s.Hostname, s.Linux = nil, nil, nil, nil, "", containerizer.Linux{}
	s.Resources, s.Limits, s.User, s.FirstImage = resource.Resources{}, nil, "", ""
	if s.Image != nil || len(s.ImageVolumes) > 0 {
		s.Image, s.ImageVolumes = &containerizer.Image{}, nil // removeImageFiles has to know that there was one
	}
}

// references returns all references of a container, except for its token files.
func references(s *containerizer.Spec) []reference {
	all := variableReferences(s.Command.Environment)
	for _, p := range s.Probes {
		all = append(all, variableReferences(p.Command.Environment)...)
	}
	add := func(r *containerizer.SecretReference, set func([]byte)) {
		if r != nil {
			all = append(all, reference{SecretReference: r, set: set})
		}
	}
	if s.Image != nil {
		add(s.Image.ConfigReference, func(value []byte) { s.Image.DockerConfig = string(value) })
	}
	for i, v := range s.ImageVolumes {
		add(v.Image.ConfigReference, func(value []byte) { s.ImageVolumes[i].Image.DockerConfig = string(value) })
	}
	for i, v := range s.LocalVolumes {
		if !isToken(v.Reference) {
			add(v.Reference, func(value []byte) { s.LocalVolumes[i].Secret = append([]byte{}, value...) })
		}
	}
	for _, v := range s.Volumes {
		for name, r := range v.StageReferences {
			add(r, func(value []byte) { v.StageSecrets[name] = string(value) })
		}
		for name, r := range v.PublishReferences {
			add(r, func(value []byte) { v.PublishSecrets[name] = string(value) })
		}
	}
	return all
}

func variableReferences(variables []containerizer.Variable) (all []reference) {
	for i, v := range variables {
		if v.Reference != nil {
			all = append(all, reference{v.Reference, func(value []byte) { variables[i].Value = string(value) }, true})
		}
	}
	return all
}
