package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func (a *app) newVolume() *cobra.Command {
	c := group("volume", "List, back up, restore, grow and move the team's local volumes",
		a.newVolumeList(), a.newVolumeBackup(), a.newVolumeRestore(),
		a.newVolumeMove(), a.newVolumeExport(), a.newVolumeImport(), a.newVolumeAdopt(), a.newVolumeGrow(),
		a.newVolumeCancel(), a.newVolumeDelete())
	c.Example = "  mezzo job volume list\n  mezzo job volume backup web_db\n  mezzo job volume move web_db --to agent2"
	return c
}

// volumeCommand returns a command whose first argument is a volume's name. The command stores that name and the --on flag in r.
func volumeCommand(r *job.VolumeRequest, usage, short, example string, run func(ctx context.Context, args []string) error) *cobra.Command {
	c := command(usage, short, example, func(ctx context.Context, args []string) error {
		r.Volume = args[0]
		return run(ctx, args)
	})
	c.Flags().StringVar(&r.On, "on", "", "the `MACHINE` that has the volume, if several have one of that name")
	return c
}

// volumeArguments formats a request's volume name and --on flag as command-line arguments.
func volumeArguments(r job.VolumeRequest) string {
	if r.On == "" {
		return r.Volume
	}
	return r.Volume + " --on " + r.On
}

func (a *app) newVolumeList() *cobra.Command {
	return command("list [NAME]", "List the local volumes, or show one with its backups", "mezzo job volume list\nmezzo job volume list web_db",
		func(ctx context.Context, args []string) error {
			all, err := a.client.Volumes(ctx)
			if err != nil {
				return err
			}
			if len(args) == 1 {
				return a.showVolume(all, args[0])
			}
			return a.show(all, func() {
				if len(all) == 0 {
					say("No local volumes. A job gets one from a volume block with a name.")
				}
				printVolumes(all)
			})
		})
}

func (a *app) showVolume(all []job.VolumeStatus, name string) error {
	named := slices.DeleteFunc(all, func(v job.VolumeStatus) bool { return v.Name != name })
	if len(named) == 0 {
		return fmt.Errorf("the team has no volume %q; `mezzo job volume list` shows them", name)
	}
	return a.show(named, func() {
		for n, v := range named {
			if n > 0 {
				say("")
			}
			printVolumeDetails(v)
		}
	})
}

func printVolumes(all []job.VolumeStatus) {
	printTable("VOLUME JOBS MACHINE USED LAST-BACKUP NOTE", all, func(v job.VolumeStatus) []any {
		return []any{v.Name, cmp.Or(strings.Join(v.Jobs, ","), "-"), v.Host, fullness(v), lastBackup(v.Backups), volumeNote(v)}
	})
}

func printVolumeDetails(v job.VolumeStatus) {
	printVolumes([]job.VolumeStatus{v})
	say("\nID: %s", cmp.Or(v.ID, "-"))
	if v.Grows {
		say("Size: it grows by itself, up to the team's share of the disk")
	} else if v.SizeBytes > 0 {
		say("Size: %s", formatSize(int64(v.SizeBytes)))
	}
	if !v.Backups.Next.IsZero() {
		say("Next backup: %s", clock(v.Backups.Next))
	}
	if o := v.Operation; o != nil {
		say("Latest operation: %s", describeOperation(*o))
	}
	printTable("\nSNAPSHOT TIME", v.Backups.Snapshots, func(s job.Snapshot) []any { return []any{s.ID, clock(s.Time)} })
	if len(v.Backups.Snapshots) > 0 {
		say("\nTo restore one: mezzo job volume restore %s --snapshot SNAPSHOT", v.Name)
	}
}

func fullness(v job.VolumeStatus) string {
	used, size := formatSize(int64(v.UsedBytes)), formatSize(int64(cmp.Or(v.CapacityBytes, v.SizeBytes)))
	switch {
	case v.UsedBytes == 0 && v.SizeBytes == 0:
		return "-"
	case v.UsedBytes == 0:
		return "? of " + size
	case v.SizeBytes == 0:
		return used
	}
	return fmt.Sprintf("%s of %s (%d%%)", used, size, job.Fullness(v.UsedBytes, v.CapacityBytes, v.SizeBytes))
}

func lastBackup(b job.Backups) string {
	if b.Job != "" && b.Last.IsZero() {
		return "never"
	}
	return clock(b.Last)
}

func volumeNote(v job.VolumeStatus) string {
	var parts []string
	if v.State != job.VolumePresent {
		parts = append(parts, string(v.State))
	}
	if o := v.Operation; o != nil && o.Phase.Active() {
		parts = append(parts, fmt.Sprintf("%s: %s", o.Kind, describeStep(*o)))
	}
	if v.Problem != "" {
		parts = append(parts, job.OneLine(v.Problem))
	}
	return strings.Join(parts, "; ")
}

func (a *app) newVolumeGrow() *cobra.Command {
	r := &job.VolumeRequest{Kind: job.GrowVolume}
	c := a.operationCommand(r, "Give a volume a larger size", "mezzo job volume grow web_db 50GiB")
	c.Use = "grow NAME SIZE"
	c.Args = command(c.Use, "", "", nil).Args
	c.PreRun = func(_ *cobra.Command, args []string) { r.Size = args[1] }
	c.Long = c.Short + `. If its machine can't grow a volume that is in use,
the volume's jobs restart. A volume without a size grows by itself; for such a volume,
this sets that much room aside, ahead of the team's other volumes.`
	return c
}

func (a *app) newVolumeDelete() *cobra.Command {
	var r job.VolumeRequest
	var confirmed bool
	c := volumeCommand(&r, "delete NAME", "Delete a volume that no job uses, such as a retired copy",
		"mezzo job volume delete web_db.retired-20260301-120000 --yes", func(ctx context.Context, _ []string) error {
			if !confirmed {
				return fmt.Errorf("this deletes the files in %s for good; to go ahead, add --yes", r.Volume)
			}
			v, err := a.client.DeleteVolume(ctx, r)
			if err != nil {
				return err
			}
			if v.State == job.VolumeNew {
				return a.show(v, func() { say("%s: removed from the list; it had no files", v.Name) })
			}
			return a.show(v, func() { say("%s: its files are deleted as soon as %s answers", v.Name, v.Host) })
		})
	c.Flags().BoolVar(&confirmed, "yes", false, "confirm that the files are deleted for good")
	return c
}

func printVolumeNotes(s api.Status) {
	for _, note := range s.Volumes {
		say("Volume: %s", note)
	}
}

// listedSummary returns a job's summary for use in a table. The full volume notes wouldn't fit, so a volume problem gets a short hint.
func listedSummary(s api.Status) string {
	mentions := func(words string) bool {
		return slices.ContainsFunc(s.Volumes, func(note string) bool { return strings.Contains(note, words) })
	}
	switch {
	case mentions("its last backup failed"):
		return summary(s) + "; a backup failed"
	case mentions("EMPTY volumes"):
		return summary(s) + "; it has lost a volume"
	case mentions("% full"):
		return summary(s) + "; a volume is nearly full"
	case mentions("its backup is overdue"):
		return summary(s) + "; a backup is overdue"
	}
	return summary(s)
}
