package command

import (
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func addPullFlag(c *cobra.Command, pull *bool) {
	c.Flags().BoolVar(pull, "pull", false, "look up the images' tags again, and use their newest images")
}

func printImages(s api.Status) {
	printDigests("Image", s.Images)
	if s.Mixed != "" {
		say("Its instances run different images for %s. To give them all the newest one: mezzo job restart %s", s.Mixed, s.Name)
	}
}

// printDigests prints a line for each image whose digest is known.
func printDigests(prefix string, digests job.Digests) {
	for _, image := range slices.Sorted(maps.Keys(digests)) {
		if digests[image] != "" {
			say("%s %s@%s", prefix, image, digests[image])
		}
	}
}
