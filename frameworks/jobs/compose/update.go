package compose

import (
	"cmp"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// update translates the update settings. Those of x-mezzo win. Call it after all services are translated.
func (s *service) update() {
	s.updateConfig()
	s.spec.Update = s.decodeExtension(extension{Update: s.spec.Update}).Update
}

func (s *service) updateConfig() {
	if s.spec.Type == job.Batch {
		return
	}
	c := s.config.Deploy.UpdateConfig
	if c == nil {
		// Without update_config, stop the old instance first only if it has to release a published port or a writable volume.
		if !s.publishes() && !s.task.HasVolume(writable) {
			return
		}
		c = &types.UpdateConfig{}
	}
	if c.Order == "" && s.canOverlap() {
		c.Order = "start-first"
	}
	s.spec.Update = cmp.Or(s.spec.Update, &job.Update{})
	u := s.spec.Update
	atOnce := int(min(*cmp.Or(take(&c.Parallelism), new(uint64(1))), job.MaxCount))
	atOnce = cmp.Or(atOnce, job.MaxCount) // in Compose, a parallelism of 0 means all instances at once
	if c.Order == "start-first" && s.task.KeepsPorts() {
		s.inform(s.key("deploy", "update_config", "order"), "an old instance stops first, because its replacement needs its published port")
		c.Order = ""
	}
	if c.Order == "start-first" && s.spec.Type != job.System {
		c.Order, u.MaxSurge = "", &atOnce
	} else {
		c.Order, u.MaxSurge, u.MaxUnavailable = strings.TrimPrefix(c.Order, "stop-first"), new(0), atOnce
	}
	if wait := max(take(&c.Monitor), take(&c.Delay)); wait > 0 {
		u.HealthyFor = duration(&wait)
	}
	switch take(&c.FailureAction) {
	case "pause":
		u.AutoRollback = new(false)
	case "continue":
		u.MaxFailures, u.AutoRollback = new(0), new(false)
	}
}

func writable(v job.Volume) bool { return !v.ReadOnly }

func (s *service) publishes() bool {
	return slices.ContainsFunc(s.task.Ports, func(p job.Port) bool { return p.Prefer != 0 })
}

// canOverlap reports whether a web service's old and new instances can write to its volumes together. That's safe if the same
// program already does so from another container, as a worker does.
func (s *service) canOverlap() bool {
	servesHTTP := slices.ContainsFunc(s.spec.Routes, func(r job.Route) bool { return !r.IsTCP() })
	if !servesHTTP || !s.isService() || s.publishes() || !s.task.HasVolume(writable) || isDatabase(s.task.Image) {
		return false
	}
	return !s.task.HasVolume(func(v job.Volume) bool { return writable(v) && !v.Anonymous && !s.hasTwinWriter(v) })
}

// hasTwinWriter reports whether another long-running service with the same image writes to a volume.
func (s *service) hasTwinWriter(v job.Volume) bool {
	same := func(o job.Volume) bool { return writable(o) && o.Name == v.Name && o.HostPath == v.HostPath }
	for _, other := range s.services {
		if other != s && other.keepsRunning() && sameImage(s.task, other.task) && other.task.HasVolume(same) {
			return true
		}
	}
	return false
}

// keepsRunning is false for a service with `restart: no`, which is how Compose files mark a step such as a migration.
func (s *service) keepsRunning() bool {
	r := s.spec.Restart
	runsOnce := r != nil && r.Retries != nil && *r.Retries == 0
	return s.spec.Type != job.Batch && s.count() > 0 && !runsOnce
}

func sameImage(a, b *job.Task) bool {
	if a.Build == nil || b.Build == nil {
		return a.Build == b.Build && fullName(a.Image) == fullName(b.Image)
	}
	one, other := *a.Build, *b.Build
	one.Tags, other.Tags = nil, nil // each service has its own name for the image
	return reflect.DeepEqual(one, other)
}

// fullName adds the default registry and tag to an image's name. If the name has a digest, it drops the tag.
func fullName(image string) string {
	named, err := reference.ParseDockerRef(image)
	if err != nil {
		return image
	}
	return named.String()
}

// databases matches the usual images of databases and object stores. Many of them speak HTTP, and have a helper with the same
// image that makes backups, but none can share its files with a second server.
var databases = regexp.MustCompile(`^(postgres(ql)?|postgis|pgvector|timescaledb|mysql|mariadb|mongo(db)?|redis|valkey|couchdb|` +
	`couchbase|clickhouse|cockroach|influxdb|questdb|elasticsearch|opensearch|solr|meilisearch|typesense|qdrant|weaviate|chroma|` +
	`milvus|neo4j|arangodb|surrealdb|rethinkdb|rqlite|pocketbase|etcd|minio|prometheus|victoria-metrics|loki)(-server|-stack|-ha)?$`)

func isDatabase(image string) bool {
	named, err := reference.ParseNormalizedNamed(image)
	return err == nil && databases.MatchString(path.Base(reference.Path(named)))
}
