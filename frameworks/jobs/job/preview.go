package job

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// SharedWithPreviews begins the names of the secrets that every preview may use, whoever deploys it.
const SharedWithPreviews = "preview_"

// PreviewSecret returns the name of the secret that a preview gets in place of one of its project's external secrets. The name
// has the project in it, so that another project never finds the value. It's the same whether or not the group has that suffix.
func PreviewSecret(group, project, secret string) string {
	return strings.TrimSuffix(group, "-"+project) + "_" + project + "_" + secret
}

// OwnsSecret reports whether a secret is named after the preview that the job belongs to. It's false for other jobs.
func (s *Spec) OwnsSecret(name string) bool {
	group := path.Dir(s.Name)
	if !s.Preview || group == "." {
		return false
	}
	// The secrets of the group pr-1 can begin with pr_1_, because Compose allows underscores in a project's name.
	hasGroup := len(name) > len(group) && name[len(group)] == '_' && strings.ReplaceAll(name[:len(group)], "_", "-") == group
	return hasGroup || s.PreviewOf != "" && strings.HasPrefix(name, PreviewSecret(group, s.PreviewOf, ""))
}

// MissingSecret returns the error for a secret that the job needs, but the team doesn't have.
func (s *Spec) MissingSecret(name string) error {
	if s.PreviewOf == "" || !s.OwnsSecret(name) {
		return fmt.Errorf("%w %q: it needs the secret %q; see `mezzo job secret --help`", ErrInvalid, s.Name, name)
	}
	return fmt.Errorf("%w %q: a preview doesn't get its project's external secrets; give it its own with `mezzo job secret set %s`, "+
		"or name one for all previews below the secret in the Compose file, as in `x-mezzo: {preview_name: %sNAME}`",
		ErrInvalid, s.Name, name, SharedWithPreviews)
}

func (s *Spec) checkPreview(p *problems) {
	isValid := s.Preview && len(s.PreviewOf) <= 128 && jobName().MatchString(s.PreviewOf) && strings.Contains(s.Name, "/")
	p.require(s.PreviewOf == "" || isValid, `preview_of is a name such as "shop", and needs preview = true and a job in a group`)
}

// PreviewOf returns the project that the job is a preview of, or "". A rollback to a version without a project doesn't change it.
func (j *Job) PreviewOf() string {
	for _, v := range j.Versions {
		if v.Spec.PreviewOf != "" {
			return v.Spec.PreviewOf
		}
	}
	return ""
}

// GuardsVolumes reports whether purging a job needs Submission.Volumes. Only the job records that its volumes belong to a preview, and who
// may delete them, so it stays for as long as they do.
func (j *Job) GuardsVolumes() bool {
	s := j.Spec()
	return s.Preview && !s.OneOff && s.DispatchOf == "" && !j.Purge && slices.ContainsFunc(j.Versions, func(v *Version) bool {
		return v.Spec.Task.HasVolume(func(v Volume) bool { return v.Local() && !v.Anonymous })
	})
}

// SecretsFreedBy returns the secrets of previews that no job uses once a submission has purged its jobs, sorted by name.
func (s *State) SecretsFreedBy(sub Submission) (freed []string) {
	purged := s.purgedBy(sub)
	staying := slices.DeleteFunc(s.Releases.waitingVersions(), func(v *Version) bool { return purged[v.Spec.Name] })
	for _, spec := range sub.Jobs {
		staying = append(staying, &Version{Spec: spec})
	}
	for _, j := range s.Jobs() {
		for _, v := range j.Versions {
			if purged[j.Name] {
				freed = append(freed, slices.DeleteFunc(v.Spec.SecretNames(), func(name string) bool { return !v.Spec.OwnsSecret(name) })...)
			} else if !j.Purge {
				staying = append(staying, v)
			}
		}
	}
	used := map[string]bool{}
	for _, v := range staying {
		for _, name := range v.Spec.SecretNames() {
			used[name] = true
		}
	}
	slices.Sort(freed)
	return slices.DeleteFunc(slices.Compact(freed), func(name string) bool { return used[name] || s.Secrets[name] == nil })
}

// purgedBy returns the names of the jobs that a submission removes, including dispatches.
func (s *State) purgedBy(sub Submission) map[string]bool {
	purged := map[string]bool{}
	for _, j := range s.Jobs() {
		isNamed := slices.Contains(sub.Stop, j.Name) || slices.Contains(sub.Stop, j.Spec().DispatchOf)
		purged[j.Name] = sub.Purge && isNamed && (sub.Volumes || !j.GuardsVolumes())
	}
	return purged
}
