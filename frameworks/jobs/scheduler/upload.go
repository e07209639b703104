package scheduler

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/container/syncproto"
	"github.com/mezzo-cluster/mezzo/internal/container/uploaduri"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// makeUploadKey generates and stores the key that signs the team's upload tokens, unless the key exists.
func (t *Team) makeUploadKey(commit store.Commit) {
	if t.Uploads != nil && t.State().UploadKey() == "" {
		_ = commit(t.Name, job.Change{Notes: map[string]string{job.UploadKeyNote: rand.Text()}}) // session.run detects lost leadership
	}
}

// checkUploads makes sure that a majority of the schedulers has the jobs' uploads. It skips uploads that are already in use.
func (t *Team) checkUploads(ctx context.Context, jobs []job.Spec) error {
	var checked map[string]bool
	for n := range jobs {
		for _, u := range jobs[n].Task.AllUploads() {
			if checked == nil {
				checked = t.State().NeededUploads()
			}
			if checked[u.Digest] {
				continue
			}
			err := uploaduri.ErrMissing
			if u.Digest != "" && t.Uploads != nil {
				admit.From(ctx).Pause() // let other requests run during the slow copy to other schedulers
				err = t.Uploads.Spread(ctx, t.Name, u.Digest)
			}
			if errors.Is(err, uploaduri.ErrMissing) {
				return fmt.Errorf("%w %.130q: the scheduler doesn't have upload %.200q (old versions lose their uploads when the team "+
					"needs the room); leave out its digest, and send it with `mezzo job run FILE`", job.ErrInvalid, jobs[n].Name, u.Source)
			} else if err != nil {
				return err
			}
			checked[u.Digest] = true
		}
	}
	return nil
}

// withUploads makes the agent fetch the uploads of a launch, before the task's other URIs, and tells the runtime their order.
func (t *Team) withUploads(l placement.Launch, info *mesos.TaskInfo) *mesos.TaskInfo {
	var uris []*mesos.CommandInfo_URI
	for _, u := range l.Version.Spec.Task.Uploads {
		if t.Uploads != nil {
			uri := t.Uploads.URI(t.Name, u.Digest, t.ownURLs(l.Instance.Address))
			uris = append(uris, &mesos.CommandInfo_URI{Value: &uri, OutputFile: optional(u.Folder()), Extract: new(true), Cache: new(true)})
		}
	}
	info.Command.Uris = append(uris, info.GetCommand().GetUris()...)
	if o, env := l.Version.Sync, info.GetCommand().GetEnvironment(); o.Deployed != 0 && env != nil {
		order := fmt.Sprintf("%d %d", o.Deployed, o.Restores)
		env.Variables = append(env.Variables, &mesos.Environment_Variable{Name: new(syncproto.Variable), Value: &order})
	}
	return info
}

// ownURLs returns the URLs at which an agent can reach this scheduler's API. If the API listens on all addresses, the URLs are guesses.
func (t *Team) ownURLs(agent string) (all []string) {
	api, err := url.Parse(t.Store.API())
	if err != nil || api.Hostname() != "" && !net.ParseIP(api.Hostname()).IsUnspecified() {
		return []string{t.Store.API()}
	}
	at := func(host string) string { return api.Scheme + "://" + net.JoinHostPort(host, api.Port()) }
	if name, err := os.Hostname(); err == nil {
		all = append(all, at(name))
	}
	if t.Names.Servers == nil || agent == "" {
		return all
	}
	if servers := t.Names.Servers(agent); len(servers) > 0 {
		all = append(all, at(servers[0].Addr().String()))
	}
	return all
}

// uploadVolumes returns a mount for each upload with an absolute path. The source is the sandbox folder that the agent unpacks to.
func (t task) uploadVolumes() (all []*mesos.Volume) {
	for _, u := range t.Uploads {
		if !path.IsAbs(u.Path) {
			continue
		}
		v := mount(job.Volume{Path: u.Path, ReadOnly: u.ReadOnly})
		v.Source = &mesos.Volume_Source{Type: mesos.Volume_Source_SANDBOX_PATH.Enum(), SandboxPath: &mesos.Volume_Source_SandboxPath{
			Type: mesos.Volume_Source_SandboxPath_SELF.Enum(), Path: new(path.Join(u.Folder(), u.File)),
		}}
		all = append(all, v)
	}
	return all
}
