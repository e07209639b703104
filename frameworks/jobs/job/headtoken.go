package job

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"
)

// headTokenPrefix distinguishes a HeadToken from the credentials that the masters check.
const headTokenPrefix = "mezzo-head."

// HeadToken holds the claims of the token that lets a job (the head) start other jobs. The token is valid for as long as its task runs.
type HeadToken struct {
	Team, Task string
}

// ParseHeadToken returns a token's claims without verifying its signature. ok is false for other kinds of tokens.
func ParseHeadToken(text string) (_ HeadToken, ok bool) {
	rest, ok := strings.CutPrefix(text, headTokenPrefix)
	encoded, _, _ := strings.Cut(rest, ".")
	claims, _ := base64.RawURLEncoding.DecodeString(encoded) // Signed rejects a damaged token later
	team, task, _ := strings.Cut(string(claims), "\x00")
	return HeadToken{team, task}, ok
}

// Sign returns the encoded token, signed with the key in the team's state.
func (h HeadToken) Sign(s *State) string {
	text := headTokenPrefix + base64.RawURLEncoding.EncodeToString([]byte(h.Team+"\x00"+h.Task))
	mac := hmac.New(sha256.New, []byte(s.UploadKey()))
	mac.Write([]byte(text)) // upload tokens use this key too, but their signed text always has a space and this text never does
	return text + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// Signed reports whether text is the correctly signed token for h.
func (h HeadToken) Signed(s *State, text string) bool {
	return s.UploadKey() != "" && hmac.Equal([]byte(text), []byte(h.Sign(s)))
}

// Rights returns the job that the token belongs to (the head), and the worker jobs that it may start. A worker must be listed in
// both the head's current version and the version that the token's task runs. Both results are nil once that task has ended.
func (h HeadToken) Rights(s *State) (head *Job, workers []string) {
	i := s.InstanceOfTask(h.Task)
	if i == nil || !i.Phase.Active() {
		return nil, nil
	}
	head = s.Job(i.Job)
	for _, v := range head.Versions {
		if v.Revision == i.Revision {
			return head, slices.DeleteFunc(slices.Clone(head.Workers()), func(name string) bool {
				return !slices.Contains(v.Spec.Task.Dispatches, name)
			})
		}
	}
	return nil, nil
}
