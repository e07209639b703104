package command

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/builder"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

type imageCommands struct{ *app }

func (a *app) newImage() *cobra.Command {
	i := imageCommands{a}
	push := command("push IMAGE [NAME]", "Send an image from this machine to the cluster",
		"mezzo image push web:v2\nmezzo image push 4f1c0a9be2d3 tools/psql:17", i.push)
	push.Long = push.Short + `, where it stays until you remove it.
IMAGE is a name or an ID in Docker, Podman or Buildah. By default, NAME is the same, without a
registry's host. The command prints the name by which your team's jobs can use the image.`
	list := command("list", "List the images that the team has pushed", "mezzo image list", i.list)
	remove := command("remove NAME...", "Remove pushed images; jobs that use them keep working", "mezzo image remove web:v2", i.remove)
	return group("image", "Manage the team's container images", push, list, remove, i.newLogin())
}

func (i imageCommands) push(ctx context.Context, args []string) error {
	stored, err := i.client.Images(ctx)
	if err != nil {
		return err
	}
	target, err := clusterName(stored.Team, args[len(args)-1])
	if err != nil {
		return err
	}
	b, err := builder.Find(ctx, os.Stderr)
	if err != nil {
		return err
	}
	defer b.Close()
	agents := architecturesOf(ctx, i.client)
	fits := func(platform string) bool { return agents.check(platform) == nil }
	image, err := b.Open(ctx, args[0], agents.platformFor(&job.Spec{}), fits)
	if err != nil {
		return err
	}
	if err := agents.check(image.Platform); err != nil {
		return err
	}
	if err := sendImage(ctx, i.client, api.Push{Name: target.Name, Image: image}); err != nil {
		return err
	}
	if err := i.client.TagImage(ctx, target.Name+":"+target.Tag, image.ID); err != nil {
		return err
	}
	return i.show(map[string]string{"image": target.String(), "digest": image.ID}, func() { say("%s", target) })
}

// clusterName converts a local image name to its name in the cluster. A name that is already a cluster name is unchanged.
func clusterName(team, local string) (job.ClusterImage, error) {
	short := strings.TrimPrefix(strings.TrimPrefix(local, "localhost/"), job.ImageHost+"/"+team+"/")
	tag, err := name.NewTag(short, name.WithDefaultRegistry(job.ImageHost))
	if err != nil {
		return job.ClusterImage{}, fmt.Errorf("%q isn't a name such as web or shop/web:v2", local)
	}
	return job.ClusterImage{Team: team, Name: tag.RepositoryStr(), Tag: tag.TagStr()}, nil
}

func (i imageCommands) list(ctx context.Context, _ []string) error {
	stored, err := i.client.Images(ctx)
	if err != nil {
		return err
	}
	return i.show(stored, func() {
		printTable("IMAGE DIGEST SIZE", stored.Tags, func(t job.ImageTag) []any {
			return []any{job.ImageHost + "/" + stored.Team + "/" + t.Name, fmt.Sprintf("%.19s", t.Digest), formatSize(t.Size)}
		})
		say("The team's images take %s of %s, including those that its jobs were built with.", formatSize(stored.Used), formatSize(stored.Quota))
	})
}

func (i imageCommands) remove(ctx context.Context, args []string) error {
	stored, err := i.client.Images(ctx)
	if err != nil {
		return err
	}
	for _, arg := range args {
		target, err := clusterName(stored.Team, arg)
		if err != nil {
			return err
		}
		if err := i.client.RemoveImage(ctx, target.Name+":"+target.Tag); err != nil {
			return err
		}
		warn("removed %s", target)
	}
	return nil
}

// sendImage sends the layers that the scheduler lacks, and prints their total size.
func sendImage(ctx context.Context, client *api.Client, push api.Push) error {
	bar := newProgressBar("sending " + push.Name)
	push.Progress = bar.show
	sent, err := client.PushImage(ctx, push)
	if bar.clear(); err != nil {
		return fmt.Errorf("send the image %s: %w", push.Name, err)
	}
	if sent > 0 {
		warn("sent the image %s: %s", push.Name, formatSize(sent))
	}
	return nil
}
