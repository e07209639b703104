package core

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/job"

// NoteSender stores who has sent an image. The state says which other images still need their senders.
func (c *Core) NoteSender(sender job.ImageSender, state *job.State) (job.Receipt, error) {
	note := job.SendersIn(c.cache.Notes).NoteWith(sender, state)
	return c.Submit(job.Submission{Notes: map[string]string{job.SendersNote: note}})
}
