//go:build linux

package pools

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// sparkGuide returns the blocks of code in a section of docs/spark.md.
func sparkGuide(t *testing.T, heading string, count int) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs", "spark.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, block[1])
	}
	if len(blocks) != count {
		t.Fatalf("the section %q has %d blocks of code, want %d", heading, len(blocks), count)
	}
	return blocks
}

// A new team runs Spark by following docs/spark.md. Until the team is allowed to use the host network, the commands
// report that it lacks this permission.
func TestSparkOnASharedCluster(t *testing.T) {
	cache, err := os.UserCacheDir()
	spark := filepath.Join(cache, "mezzo-test/spark-3.5.10/pyspark")
	if err != nil || !cluster.Exists(spark) {
		t.Fatalf("%s is missing; run scripts/deps spark", spark)
	}
	shared, guide := t.TempDir(), sparkGuide(t, "Run it on a shared cluster", 4)
	cluster.Write(t, shared, "job.sh", sparkGuide(t, "Write a job", 1)[0])
	cluster.Write(t, shared, "teams.hcl", guide[0])
	cluster.Write(t, shared, "admin.sh", guide[1])
	cluster.Write(t, shared, "team.sh", guide[2])
	libmesos := filepath.Join(cluster.Suite.Bin, "libmesos.so")
	variables := fmt.Sprintf("export JAVA_HOME=%q; spark=%q libmesos=%q\n", cluster.OldJava, spark, libmesos)
	lan.RunMachines(t, shared, variables+`
		cluster 2 --resources 'cpus:2;mem:4096'
		teams data
		mount --rbind /run /mnt # as on the machines
		mkdir spark-home conf
		printf '%s\n' '127.0.0.1 localhost' '10.7.0.1 m1' '10.7.0.2 m2' "10.7.0.254 $HOSTNAME" >hosts
		chmod a+r hosts
		for where in env 'on 1' 'on 2'; do
			$where mount --bind "$spark" /mnt/tmp/spark-home
			$where mount --bind /mnt/tmp/hosts /etc/hosts
		done
		export SPARK_HOME=/mnt/tmp/spark-home MESOS_NATIVE_JAVA_LIBRARY=$libmesos PYSPARK_PYTHON=/usr/bin/python3 SPARK_CONF_DIR=$PWD/conf
		printf 'spark.%s.extraJavaOptions -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData\n' driver executor >conf/spark-defaults.conf
		printf '%s\n' 'spark.ui.enabled false' "spark.executorEnv.JAVA_HOME $JAVA_HOME" >>conf/spark-defaults.conf
		administrator() { MEZZO_CONFIG_DIR=$PWD/saved "$@"; }
		member() { (cd laptop; PATH=$SPARK_HOME/bin:$PATH bash -e "$@"); }

		administrator mezzo login 10.7.0.1 --ca-file ca.pem --principal admin --secret-file admin
		administrator mezzo user add-framework data data-login
		mkdir laptop; cp -r data-login laptop
		member ../shared/job.sh
		set -m; member ../shared/team.sh & set +m
		hanging=$!
		until as data-dev explain digits -o json 2>/dev/null | grep 'Tasks that the master has refused'; do
			kill -0 $hanging || { cat laptop/digits.log; exit 1; }
			sleep 2
		done
		eventually 'grep "the master refused a task" laptop/digits.log'
		kill -KILL -- -$hanging

		cp shared/teams.hcl .
		administrator bash -e shared/admin.sh
		rm -r data-login # the copy doesn't depend on it
		member ../shared/team.sh || { tail -n 60 laptop/digits.log; exit 1; }`,
		`^Warning: The team data may not use the network "host"`, `Tasks that the master has refused: .*network.*host`,
		"^"+regexp.QuoteMeta(strings.TrimSpace(guide[3]))+"$")
}
