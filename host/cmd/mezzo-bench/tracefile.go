package main

import (
	"encoding/csv"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

const wholeGPU = 1000

// traceSize is a machine's capacity or a task's request.
type traceSize struct{ milliCPUs, memMiB, milliGPUs int }

// readMachines reads a sample of a trace's machines. For example, if every is 3, it reads machines 0, 3, 6 and so on.
func readMachines(path string, every int) (machines []traceSize, _ error) {
	rows, err := readColumns(path, "cpu_milli", "memory_mib", "gpu")
	if err != nil {
		return nil, err
	}
	for n := 0; n < len(rows); n += every {
		machines = append(machines, traceSize{rows[n][0], rows[n][1], rows[n][2] * wholeGPU})
	}
	if totalGPUs(machines) == 0 {
		return nil, fmt.Errorf("read %s: none of the %d chosen machines has a GPU", path, len(machines))
	}
	return machines, nil
}

func readTasks(path string) (tasks []traceSize, _ error) {
	rows, err := readColumns(path, "cpu_milli", "memory_mib", "num_gpu", "gpu_milli")
	if err != nil {
		return nil, err
	}
	for n, row := range rows {
		gpus, share := row[2], row[3]
		if gpus == 1 && (share == 0 || share > wholeGPU) || gpus > 1 && share != wholeGPU {
			return nil, fmt.Errorf("read %s: row %d: gpu_milli is %d, but must be 1 to 1000 for one GPU, and 1000 for several", path, n+2, share)
		}
		tasks = append(tasks, traceSize{max(1, row[0]), max(1, row[1]), gpus * share}) // a job treats 0 CPUs or memory as the default
	}
	if totalGPUs(tasks) == 0 {
		return nil, fmt.Errorf("read %s: no task asks for a GPU", path)
	}
	return tasks, nil
}

func totalGPUs(sizes []traceSize) (total int) {
	for _, s := range sizes {
		total += s.milliGPUs
	}
	return total
}

// readColumns returns the numbers in the named columns of a CSV file, row by row. The file's first row has the columns' names.
func readColumns(path string, names ...string) ([][]int, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	records, err := csv.NewReader(strings.NewReader(string(text))).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if len(records) < 2 {
		return nil, fmt.Errorf("read %s: expected a row with the columns %s, and then rows of numbers", path, strings.Join(names, ","))
	}
	rows := make([][]int, len(records)-1)
	for _, name := range names {
		column := slices.IndexFunc(records[0], func(title string) bool { return strings.EqualFold(strings.TrimSpace(title), name) })
		if column < 0 {
			return nil, fmt.Errorf("read %s: the first row has no column %s; it needs %s", path, name, strings.Join(names, ","))
		}
		for n, record := range records[1:] {
			value, err := strconv.ParseUint(strings.TrimSpace(record[column]), 10, 30)
			if err != nil {
				return nil, fmt.Errorf("read %s: row %d: %s is %.40q, not a whole number from 0 to a billion", path, n+2, name, record[column])
			}
			rows[n] = append(rows[n], int(value))
		}
	}
	return rows, nil
}
