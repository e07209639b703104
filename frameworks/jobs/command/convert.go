package command

import (
	"bytes"
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
)

func (a *app) newConvert() *cobra.Command {
	var files source
	c := command("convert FILE...", "Print a Compose file, or jobs in JSON, as a job file",
		"mezzo job convert compose.yaml >shop.hcl\nmezzo job history web -o json | mezzo job convert -",
		func(ctx context.Context, args []string) error {
			l, err := files.load(ctx, args)
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.show(job.Submission{Jobs: l.Jobs}, nil)
			}
			text, err := l.format()
			if err == nil {
				_, err = os.Stdout.Write(text)
			}
			return err
		})
	c.Long = c.Short + `. It leaves out settings that have their
defaults, and the values of secrets. It needs no cluster. Save the result in the Compose file's
folder, because the paths of uploads are relative to that.

` + sourceHelp
	return files.addFlags(c)
}

// format returns the jobs as a job file, and warns about settings that a job file can't express.
func (l *loaded) format() ([]byte, error) {
	var parts [][]byte
	if l.Project != nil && len(l.Project.Secrets) > 0 {
		comment := []byte("# Before you run this file, store its secrets:\n")
		for _, secret := range l.Project.Secrets {
			comment = fmt.Appendf(comment, "#   mezzo job secret set %s <FILE\n", job.OneLine(secret.Name))
		}
		parts = append(parts, comment)
	}
	for _, s := range l.Jobs {
		block, differences, err := jobfile.FormatJob(s)
		if err != nil {
			return nil, err
		}
		for _, line := range differences {
			warn("warning: as a job file, %s differs: %s", s.Name, line)
		}
		parts = append(parts, block)
	}
	return bytes.Join(parts, []byte("\n")), nil
}
