// Package team describes the two shared documents that the job schedulers follow: the teams, and the schedulers themselves.
// It also derives the secrets with which a scheduler signs in as a team, so that those secrets needn't be stored.
//
// It imports only the standard library.
package team

import (
	"crypto/rand"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Document is the content of mezzo/teams. It has the shape of the shipped policies' data.json.
type Document struct {
	// Admins are the principals who may do everything.
	Admins []string `json:"admins,omitempty"`
	// AdminGroups are the groups whose members may do everything.
	AdminGroups []string `json:"admin_groups,omitempty"`
	// Monitors are the principals who may read the job scheduler's metrics for every team.
	Monitors []string `json:"monitors,omitempty"`
	// Teams is keyed by team name. A team's name is also the principal of the team's framework.
	Teams map[string]Team `json:"teams,omitempty"`
	// Removed lists the names of former teams. They're remembered because a new team that reuses a name would get the old volumes.
	Removed []string `json:"removed_teams,omitempty"`
}

// Team says who belongs to a team, and what its tasks may do. Those permissions are documented in configs/schemas/data.json.
type Team struct {
	// ID distinguishes the team from an earlier team of the same name, so that the new team doesn't inherit old jobs and secrets.
	ID string `json:"id,omitempty"`
	// Members may use the team's jobs. They are principals, or groups as "group:NAME".
	Members []string `json:"members,omitempty"`
	// Owners are members who may also kill the team's tasks and delete its volumes.
	Owners []string `json:"owners,omitempty"`
	// Viewers may only see jobs and read logs. The list has the same format as Members.
	Viewers []string `json:"viewers,omitempty"`
	// Deployers maps each principal or group to the names of the jobs that it may deploy. A name that ends with * is a prefix.
	Deployers map[string][]string `json:"deployers,omitempty"`
	// Balancers are load balancers, which may only read the endpoints of the team's jobs. The list has the same format as Members.
	Balancers []string `json:"balancers,omitempty"`
	// DNS lets all teams look up the addresses of this team's jobs.
	DNS bool `json:"dns,omitempty"`
	// Role is the role in which the job scheduler runs the team's jobs.
	Role string `json:"role,omitempty"`
	// User is the default user for the team's tasks.
	User string `json:"user,omitempty"`
	// PersonalUsers runs each job as the OS user with the same name as the person who started the job.
	PersonalUsers bool `json:"personal_users,omitempty"`
	// DefaultNetwork is for jobs that don't name a network, even those without an image. It overrides the scheduler's default_network.
	DefaultNetwork string `json:"default_network,omitempty"`
	// WorkspaceIdle is how long a workspace may be idle before it's stopped, such as "90m". "0s" means forever.
	WorkspaceIdle string `json:"workspace_idle,omitempty"`

	// MaxPriority is the highest priority that members and deployers may give a job. Nil means no limit.
	MaxPriority *int `json:"max_priority,omitempty"`
	// PersonLimit is the most that one person's jobs may use at once, by resource name.
	PersonLimit map[string]float64 `json:"person_limit,omitempty"`
	// Budget has the resource-hours that the team's jobs may use in a calendar month, by resource name.
	Budget map[string]float64 `json:"budget,omitempty"`

	// The fields below are the team's rights. A nil list is left out of the JSON, which can mean something different from an empty list.

	Roles            []string `json:"roles,omitzero"`
	Users            []string `json:"users,omitzero"`
	UserNamespaces   *bool    `json:"user_namespaces,omitempty"`
	Volumes          []string `json:"volumes,omitzero"`
	VolumeOptions    []string `json:"volume_options,omitzero"`
	VolumeRoles      []string `json:"volume_roles,omitzero"`
	HostPaths        []string `json:"host_paths,omitzero"`
	Images           []string `json:"images,omitzero"`
	Networks         []string `json:"networks,omitzero"`
	Limits           []string `json:"limits,omitzero"`
	Capabilities     []string `json:"capabilities,omitzero"`
	SeccompProfiles  []string `json:"seccomp_profiles,omitzero"`
	ViewerGroups     []string `json:"viewer_groups,omitzero"`
	Audiences        []string `json:"audiences,omitzero"`
	CalicoNamespaces []string `json:"calico_namespaces,omitzero"`
	Hosts            []string `json:"hosts,omitzero"`
	RoutePorts       []string `json:"route_ports,omitzero"`
	ExposeTo         []string `json:"expose_to,omitzero"`
	FrontDoor        bool     `json:"front_door,omitempty"`
	LowPorts         *bool    `json:"low_ports,omitempty"`
	GPUs             bool     `json:"gpus,omitempty"`
	Reserve          bool     `json:"reserve,omitempty"`
	Shrink           bool     `json:"shrink,omitempty"`
}

// People returns the team's owners, members, viewers and deployers, as principals and groups. The policies decide what each may do.
func (t Team) People() []string {
	people := slices.Concat(t.Owners, t.Members, t.Viewers, slices.Sorted(maps.Keys(t.Deployers)))
	for _, group := range t.ViewerGroups {
		people = append(people, "group:"+group)
	}
	return people
}

// MatchesJob reports whether job matches a pattern from Team.Deployers.
func MatchesJob(pattern, job string) bool {
	prefix, isPrefix := strings.CutSuffix(pattern, "*")
	return job == pattern || isPrefix && strings.HasPrefix(job, prefix)
}

// Default is the name of a new cluster's first team.
const Default = "default"

// Nobody is the OS user that a team's tasks run as by default.
const Nobody = "nobody"

// First returns the teams of a new cluster. There is one administrator, who is also the only member of the Default team.
func First(admin string) Document {
	return Document{Admins: []string{admin}, Teams: map[string]Team{Default: New(Default, admin)}}
}

// New returns a team with a new ID and the default rights. The team's volume prefix ends with an underscore, which team
// names can't contain, so one team's prefix never matches another team's volumes.
func New(name string, members ...string) Team {
	return Team{
		ID: rand.Text(), Members: members, Role: name, DNS: true,
		Roles: []string{name}, Users: []string{Nobody}, Volumes: []string{"local/" + name + "_"}, Limits: []string{"cpus", "mem"},
	}
}

var nameFormat = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)

// ValidateName returns an error if name isn't a valid name for a team.
func ValidateName(name string) error {
	switch {
	case !nameFormat.MatchString(name):
		return errors.New("a name has up to 63 lowercase letters, digits and dashes, and doesn't begin with a dash")
	case name == Scheduler, name == Metrics:
		return errors.New("the job scheduler or its monitoring signs in with this name; choose another")
	}
	return nil
}
