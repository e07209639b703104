package job

import (
	"encoding/json"
	"slices"
)

const (
	// SendersNote is the key in State.Notes for the team's ImageSenders.
	SendersNote = "image senders"
	// spareSenders is how many senders are kept for images that neither a tag nor a stored version has.
	spareSenders = 200
)

// ImageSender says who has last sent the manifest with a digest.
type ImageSender struct {
	Digest    string `json:"digest"`
	Principal string `json:"principal"`
}

// ImageSenders has the senders of a team's images, oldest first.
type ImageSenders []ImageSender

// SendersIn returns the senders that a team's notes have.
func SendersIn(notes map[string]string) (all ImageSenders) {
	_ = json.Unmarshal([]byte(notes[SendersNote]), &all) // without the note, no sender is known
	return all
}

// Of returns who has sent the image with a digest, or "" if that isn't known.
func (all ImageSenders) Of(digest string) string {
	if n := slices.IndexFunc(all, func(s ImageSender) bool { return s.Digest == digest }); n >= 0 {
		return all[n].Principal
	}
	return ""
}

// NoteWith returns the value for SendersNote with one more sender. It leaves out the oldest of the images that state doesn't have.
func (all ImageSenders) NoteWith(sender ImageSender, state *State) string {
	used := state.UsedImages()
	for _, j := range state.Jobs() {
		for _, digest := range imageDigests(j.Versions) {
			used[digest] = true
		}
	}
	var kept ImageSenders
	for n, s := range all {
		if s.Digest != sender.Digest && (used[s.Digest] || n >= len(all)-spareSenders) {
			kept = append(kept, s)
		}
	}
	text, _ := json.Marshal(append(kept, sender)) //nolint:errchkjson // only strings
	return string(text)
}
