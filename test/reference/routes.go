package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// route is an endpoint of the job scheduler's API. Its request and response are Go type names, in the form PACKAGE.NAME.
type route struct {
	// pattern is what the server's code passes to http.ServeMux.
	pattern, id, summary string
	audience             audience
	query                []parameter
	request, response    string
	// stream describes the request's body, if it isn't JSON.
	stream string
	// download describes the response's body, if it isn't JSON.
	download string
}

// audience says who may send a request.
type audience int

const (
	teamMembers audience = iota // the request concerns one team
	signedIn
	everybody
)

type parameter struct {
	name, goType, doc string
	required          bool
}

var (
	teamParameter    = parameter{name: "team", goType: "string", doc: "The team, like the header Mezzo-Team."}
	volumeParameters = []parameter{
		{name: "volume", goType: "string", doc: "The volume's name.", required: true},
		{name: "on", goType: "string", doc: "The volume's machine, if several have a volume of that name."},
		{name: "id", goType: "string", doc: "The ID of the operation, with up to 20 lowercase letters and digits."},
	}
	expectParameter = parameter{name: "expect", goType: "int", doc: "The version that the job must have now. If it has another, the status is 409."}
)

// omittedFields lists the fields that the API clears from its responses.
var omittedFields = []string{
	"job.Job.Versions", "job.Job.Renderings", "job.Job.Replaced", "job.Job.Holds", "job.Version.Secrets",
	"job.Release.Before", "job.Release.Secrets", "job.Release.Queued",
}

// jobRoutes describes the API. It's checked against the server's code by checkRoutes, and against real answers by TestOpenAPI in test/jobs.
var jobRoutes = []route{
	{pattern: "GET /v1/jobs", id: "listJobs", summary: "List the team's jobs, without their instances", response: "[]api.Status"},
	{
		pattern: "POST /v1/jobs", id: "submitJobs", summary: "Run, change or stop jobs, and set secrets. All changes are made, or none",
		request: "job.Submission", response: "job.Receipt",
		query: []parameter{
			{name: "release", goType: "string", doc: "If it's present, with any value, jobs of one group are a release that waits for its turn."},
			{name: "commit", goType: "string", doc: "The release's Git commit."},
		},
	},
	{pattern: "GET /v1/releases/{name...}", id: "listReleases", summary: "List a group's releases", response: "api.History"},
	{
		pattern: "POST /v1/releases/{name...}", id: "rollBackGroup", summary: "Deploy an earlier release of a group", response: "job.Receipt",
		query: []parameter{
			{name: "back_to", goType: "int", doc: "The release to deploy. By default, it's the good one before the current one."},
			{name: "expect", goType: "int", doc: "The number that the group's newest release must have. If it has another, the status is 409."},
		},
	},
	{
		pattern: "POST /v1/plan", id: "planJobs", summary: "Show what submitting jobs would do, without changing anything",
		request: "job.Submission", response: "[]job.Plan",
	},
	{
		pattern: "POST /v1/missing-images", id: "findMissingImages", summary: "Find out which of some jobs' images agents can't get, and why",
		request: "job.Submission", response: "map[string]string",
	},
	{
		pattern: "GET /v1/jobs/{name...}", id: "getJob", summary: "Get a job's status and instances", response: "api.Status",
		query: []parameter{
			{name: "brief", goType: "string", doc: "If it's present, with any value, the answer leaves out the instances and earlier runs."},
			{name: "pull", goType: "string", doc: "If it's present, with any value, the scheduler asks the agents for pull_progress."},
			{name: "wait", goType: "string", doc: "How long to wait for a change in any of the team's jobs, up to 1s."},
		},
	},
	{pattern: "GET /v1/history/{name...}", id: "getHistory", summary: "List a job's versions, and what each has changed", response: "[]api.Revision"},
	{pattern: "GET /v1/file/{name...}", id: "getJobFile", summary: "Get a job's current version as a job file", response: "apiserver.JobFile"},
	{
		pattern: "GET /v1/usage", id: "getRecordedUsage", response: "job.UsageReport", audience: signedIn,
		summary: "Get the resource-hours of each job and person, for all jobs that you may view",
		query: []parameter{
			{name: "since", goType: "string", doc: "A time such as 2030-01-31T00:00:00Z. By default, the answer begins with the oldest record."},
			{name: "until", goType: "string", doc: "A time like since. By default, it's now."},
			{name: "step", goType: "string", doc: "A duration such as 24h. Shorter periods are joined to this length. By default, all are joined into one."},
			{name: "team", goType: "string", doc: "The only team to report on, like the header Mezzo-Team."},
		},
	},
	{pattern: "GET /v1/usage/{name...}", id: "getUsage", summary: "Measure the CPU time and the memory of a job's instances", response: "job.Measurement"},
	{pattern: "GET /v1/day/{name...}", id: "getDay", summary: "Get a job's use and failures during the last day", response: "job.Day"},
	{
		pattern: "GET /v1/refusals/{name...}", id: "getRefusals", response: "map[string]string",
		summary: "Say why you may not stop, restart, scale, promote or roll back a job. Changes that you may make are left out",
	},
	{
		pattern: "GET /v1/preview/{name...}", id: "isPreview", response: "bool",
		summary: "Say whether a job belongs into a preview: its group is one already, or its group is new and the original exists",
		query:   []parameter{{name: "of", goType: "string", doc: "The original's group, without a slash at its end."}},
	},
	{
		pattern: "POST /v1/rollback/{name...}", id: "rollBackJob", summary: "Deploy an earlier version of a job", response: "job.Receipt",
		query: []parameter{
			{name: "version", goType: "int", doc: "The version to deploy. By default, it's the one that was stable before the current one."},
			{name: "old_secrets", goType: "bool", doc: "Also restore the values that the job's secrets had in that version."},
			expectParameter,
		},
	},
	{
		pattern: "POST /v1/promote/{name...}", id: "promoteJob", summary: "Continue a canary or blue-green update", response: "job.Receipt",
		query: []parameter{expectParameter},
	},
	{
		pattern: "POST /v1/abandon/{name...}", id: "abandonHost", summary: "Give up a job's local volumes and unreachable instances on a machine",
		response: "job.Receipt",
		query:    []parameter{{name: "host", goType: "string", doc: "The agent's hostname.", required: true}},
	},
	{
		pattern: "POST /v1/dispatch/{name...}", id: "dispatchJob", summary: "Start a batch job from a job with parameters",
		request: "job.Dispatch", response: "job.Dispatched",
	},
	{
		pattern: "GET /v1/dispatches/{name...}", id: "listDispatches", summary: "List the dispatches of a job with parameters",
		response: "[]job.DispatchStatus",
	},
	{
		pattern: "POST /v1/idle/{name...}", id: "markIdle", summary: "Say which dispatches of a job are idle, and can be taken back first",
		request: "job.IdleDispatches", response: "job.IdleDispatches",
	},
	{pattern: "POST /v1/lease/{name...}", id: "renewLease", summary: "Let a leased job go on for two more minutes", response: "bool"},
	{pattern: "POST /v1/detach/{name...}", id: "detach", summary: "Let a leased job go on for a week", response: "bool"},
	{
		pattern: "GET /v1/endpoints/{name...}", id: "getEndpoints", summary: "List the instances that should get requests", response: "discovery.Service",
		query: []parameter{
			{name: "tag", goType: "string", doc: "The tag of an earlier answer. The request waits until the list differs from that answer."},
			{name: "network", goType: "string", doc: "With \"cluster\", the answer has the addresses and ports of the containers, for clients on that network."},
			{name: "wait", goType: "job.Duration", doc: "How long to wait for a change. The default is also the longest: 30s."},
		},
	},
	{pattern: "GET /v1/uploads", id: "getUploadLimits", summary: "Get the room for the team's uploads", response: "job.UploadLimits"},
	{
		pattern: "POST /v1/uploads/{digest}", id: "offerUpload", summary: "Find out whether an upload must be sent, and whether it would be accepted",
		request: "job.UploadOffer", response: "job.UploadReceipt",
	},
	{
		pattern: "PUT /v1/uploads/{digest}", id: "sendUpload", summary: "Store an upload on a majority of the schedulers", response: "job.UploadReceipt",
		stream: "The request of offerUpload in one line, followed by a tar archive that is compressed with gzip, or by a part of an image.",
	},
	{pattern: "GET /v1/images", id: "listImages", summary: "List the team's tags, and get the room for its images", response: "job.Images"},
	{
		pattern: "POST /v1/images", id: "setTag", summary: "Set a tag for an image whose parts have been uploaded, or remove a tag",
		request: "job.ImageTag", response: "job.ImageTag",
	},
	{pattern: "GET /v1/volumes", id: "listVolumes", summary: "List the team's local volumes, with their latest operations", response: "[]job.VolumeStatus"},
	{pattern: "POST /v1/volumes/backup", id: "backUpVolume", summary: "Start a backup of a volume", request: "job.VolumeRequest", response: "job.Operation"},
	{pattern: "POST /v1/volumes/restore", id: "restoreVolume", summary: "Start to restore a volume from a backup", request: "job.VolumeRequest", response: "job.Operation"},
	{pattern: "POST /v1/volumes/move", id: "moveVolume", summary: "Start to move a volume to another machine", request: "job.VolumeRequest", response: "job.Operation"},
	{pattern: "POST /v1/volumes/adoption", id: "adoptVolume", summary: "Start to give a volume's jobs the copy that a machine has", request: "job.VolumeRequest", response: "job.Operation"},
	{
		pattern: "POST /v1/volumes/resize", id: "resizeVolume", summary: "Start to grow a volume",
		request: "job.VolumeRequest", response: "job.Operation",
	},
	{pattern: "POST /v1/volumes/cancel", id: "cancelOperation", summary: "End a volume's operation", request: "job.VolumeRequest", response: "job.Operation"},
	{pattern: "POST /v1/volumes/delete", id: "deleteVolume", summary: "Delete a volume that no job uses", request: "job.VolumeRequest", response: "job.VolumeStatus"},
	{
		pattern: "GET /v1/volumes/export", id: "exportVolume", summary: "Get a volume's files", download: "A tar archive. If the export fails halfway, the connection breaks off.",
		query: append(slices.Clone(volumeParameters), parameter{name: "live", goType: "bool", doc: "Read the files while they change, without pausing the writers."}),
	},
	{
		pattern: "PUT /v1/volumes/import", id: "importVolume", summary: "Replace a volume's files, or make a new volume", response: "job.Operation",
		stream: "A tar archive, which can be compressed with gzip.",
		query: append(slices.Clone(volumeParameters),
			parameter{name: "to", goType: "string", doc: "The machine for the new copy."},
			parameter{name: "size", goType: "string", doc: "The volume's size, such as 20GiB."}),
	},
	{pattern: "GET /v1/secrets", id: "listSecrets", summary: "List the names of the team's secrets", response: "[]string"},
	{
		pattern: "GET /v1/queue", id: "listQueue", summary: "List the waiting jobs of all teams, as far as you may view them",
		audience: signedIn, response: "[]api.QueuedJob",
	},
	{pattern: "GET /v1/teams", id: "listTeams", summary: "List the teams that you may use", audience: signedIn, response: "apiserver.viewer"},
	{
		pattern: "GET /v1/members", id: "listSchedulers", summary: "List the schedulers. Only admins may", audience: signedIn,
		response: "[]group.Member", query: []parameter{{name: "quiet", goType: "string", doc: "If it's present, others get an empty list."}},
	},
	{pattern: "GET /v1/problems", id: "listProblems", summary: "List the problems of jobs", audience: signedIn, response: "group.Problems"},
	{
		pattern: "GET /v1/backup", id: "getBackup", summary: "Get a backup, which includes all secrets. Only admins may",
		audience: signedIn, response: "map[string]any",
		query: []parameter{{name: "archive", goType: "string", doc: "If it's present, the answer is a tar archive in gzip, with the backup and the uploads, all encrypted."}},
	},
	{
		pattern: "GET /v1/launches", id: "listLaunches",
		summary:  "List what the policies are asked when the stored jobs start. Only admins may",
		audience: signedIn, response: "[]group.StoredJob",
	},
	{
		pattern: "POST /v1/rotate", id: "rotateKeys",
		summary:  "Replace the teams' upload keys, or restart tasks that hold the cluster's keys, and list those tasks. Only admins may",
		audience: signedIn, response: "group.Holdings",
		query: []parameter{
			{name: "compromised", goType: "string", doc: "If it's present, all teams get new upload keys, and ACME gets new keys."},
			{name: "restart", goType: "string", doc: "The ID of an instance to replace. It's ignored unless it's that of a holder."},
		},
	},
	{
		pattern: "GET /health", id: "getHealth", summary: "Check that this scheduler is up to date. The field leader says whether it leads",
		audience: everybody, response: "map[string]bool",
	},
}

// checkRoutes fails unless the documented routes and query parameters exactly match those in the server's source.
func checkRoutes(routes []route, server []*ast.File) {
	var patterns, parameters []string
	for _, r := range routes {
		patterns = append(patterns, r.pattern)
		for _, p := range r.query {
			parameters = append(parameters, p.name)
		}
	}
	requireSame("route", patterns, patternsIn(server))
	requireSame("parameter", append(parameters, teamParameter.name), parametersIn(server))
}

func requireSame(kind string, described, served []string) {
	for _, name := range served {
		require(slices.Contains(described, name), "the %s %q isn't described: add it to jobRoutes", kind, name)
	}
	for _, name := range described {
		require(slices.Contains(served, name), "jobRoutes has the %s %q, but the server's code doesn't", kind, name)
	}
}

var apiPattern = regexp.MustCompile(`^[A-Z]+ /(v1/\S+|health)$`)

// patternsIn returns the strings in files that look like API route patterns.
func patternsIn(files []*ast.File) (patterns []string) {
	constants := map[string]ast.Expr{}
	for _, file := range files {
		for _, decl := range file.Decls {
			if group, ok := decl.(*ast.GenDecl); ok && group.Tok == token.CONST {
				addConstants(constants, group)
			}
		}
	}
	for _, file := range files {
		ast.Inspect(file, func(node ast.Node) bool {
			text := stringOf(node, constants)
			if apiPattern.MatchString(text) {
				patterns = append(patterns, text)
			}
			return text == ""
		})
	}
	return patterns
}

func addConstants(constants map[string]ast.Expr, group *ast.GenDecl) {
	for _, spec := range group.Specs {
		c := spec.(*ast.ValueSpec)
		for i, value := range c.Values {
			constants[c.Names[i].Name] = value
		}
	}
}

// stringOf evaluates a concatenation of string literals and constants. It returns "" for any other expression.
func stringOf(node ast.Node, constants map[string]ast.Expr) string {
	switch e := node.(type) {
	case *ast.BasicLit:
		if e.Kind == token.STRING {
			return must(strconv.Unquote(e.Value))
		}
	case *ast.SelectorExpr:
		return stringOf(e.Sel, constants)
	case *ast.Ident:
		if value, ok := constants[e.Name].(*ast.BasicLit); ok {
			return stringOf(value, nil)
		}
	case *ast.BinaryExpr:
		left, right := stringOf(e.X, constants), stringOf(e.Y, constants)
		if e.Op == token.ADD && left != "" && right != "" {
			return left + right
		}
	}
	return ""
}

// parametersIn returns the query parameters that files look up, as in r.URL.Query().Get("tag") or query.Has("tag").
func parametersIn(files []*ast.File) (names []string) {
	lookup := regexp.MustCompile(`query(\(\))?\.(get|has)$`)
	for _, file := range files {
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if ok && lookup.MatchString(strings.ToLower(types.ExprString(call.Fun))) {
				names = append(names, stringOf(call.Args[0], nil))
			}
		}
	}
	return names
}
