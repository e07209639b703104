package plugin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// Inspect starts a program, asks it to describe itself, and stops it again, without configuring it. It uses only
// s.Binary and the fields that say how to run it.
func Inspect(ctx context.Context, o Options, s Spec) (_ *Description, err error) {
	o, done, err := o.temporary()
	if err != nil {
		return nil, err
	}
	defer done()
	if s, err = o.fetch(ctx, s); err != nil {
		return nil, err
	}
	binary, err := o.openProgram(s)
	if err != nil {
		return nil, err
	}
	defer binary.Close()
	ctx, cancel := context.WithTimeout(ctx, o.StartTimeout)
	defer cancel()
	i, err := describedInstance(ctx, o, s, binary, newOutput(o.Logger))
	if err != nil {
		return nil, err
	}
	i.endStreams()
	i.stop(o)
	return &i.description, nil
}

// Check starts each plugin, lets it check its configuration, and stops it. It returns all errors and warnings, and
// leaves nothing behind.
func Check(ctx context.Context, o Options, specs []Spec) (warnings []string, err error) {
	o, done, err := o.temporary()
	if err != nil {
		return nil, err
	}
	defer done()
	errs, warned := make([]error, len(specs)), make([][]string, len(specs))
	var checked sync.WaitGroup
	for n, s := range specs {
		checked.Go(func() {
			i, err := newInstance(ctx, o, s, newOutput(o.Logger.With("kind", s.Kind, "plugin", s.Name)))
			if err != nil {
				errs[n] = fmt.Errorf("%s: %w", s, err)
				return
			}
			for _, w := range i.warnings {
				warned[n] = append(warned[n], s.String()+": "+w)
			}
			i.endStreams()
			i.stop(o)
		})
	}
	checked.Wait()
	return slices.Concat(warned...), errors.Join(errs...)
}

// CheckOffline checks a plugin's configuration against an earlier description of the plugin, without starting it. It
// can't find mistakes that only the plugin itself recognizes.
func CheckOffline(s Spec, d Description) error {
	_, err := s.Service(d)
	if err == nil && s.Config != nil {
		_, err = s.Config.JSON(d.Schema)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s, err)
	}
	return nil
}

// With starts a plugin, calls f with it, and stops it. It leaves nothing behind.
func With(ctx context.Context, o Options, s Spec, f func(*Plugin) error) error {
	o, done, err := o.temporary()
	if err != nil {
		return err
	}
	defer done()
	h := New(o)
	if err := h.Start(ctx, []Spec{s}, Strict); err != nil {
		return err
	}
	defer h.Stop()
	return f(h.all()[0])
}

// temporary returns options with temporary folders, which done removes.
func (o Options) temporary() (_ Options, done func(), err error) {
	o = o.withDefaults()
	parent := os.TempDir()
	if os.Geteuid() == 0 {
		parent = "/tmp" // the plugins' users may have no access to root's TMPDIR
	}
	dir, err := os.MkdirTemp(parent, "mezzo-check-")
	if err != nil {
		return o, nil, err
	}
	o.RuntimeDir, o.DataDir, o.Cgroup = dir, dir+"/data", "mezzo/"+filepath.Base(dir)
	if err := os.Chmod(dir, 0o711); err != nil {
		os.RemoveAll(dir)
		return o, nil, err
	}
	return o, func() {
		o.users.release()
		os.RemoveAll(dir)
	}, nil
}
