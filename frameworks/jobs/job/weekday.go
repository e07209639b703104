package job

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// withSundayFirst rewrites cron weekdays such as 7, 5-7 or FRI-SUN, because the cron library knows Sunday only as day 0.
func withSundayFirst(schedule string) string {
	fields := strings.Fields(schedule)
	if len(fields) != 5 || strings.HasPrefix(schedule, "@") {
		return schedule
	}
	items := strings.Split(fields[4], ",")
	for n, item := range items {
		items[n] = cmp.Or(listDays(item), item)
	}
	fields[4] = strings.Join(items, ",")
	return strings.Join(fields, " ")
}

// listDays expands a valid range that ends with Sunday into a list of days, such as "5,6,0". For anything else, it returns "".
func listDays(item string) string {
	const sunday = 7
	days, every, stepped := strings.Cut(item, "/")
	from, to, isRange := strings.Cut(days, "-")
	if !isRange {
		to = from
	}
	step, _ := strconv.Atoi(every)
	if !stepped {
		step = 1
	}
	first := weekday(from)
	if ends := weekday(to) == sunday || isRange && first > 0 && strings.EqualFold(to, "sun"); !ends || first < 0 || first > sunday || step < 1 {
		return ""
	}
	var list []string
	for day := first; day <= sunday; day += min(step, sunday+1) {
		list = append(list, strconv.Itoa(day%sunday))
	}
	return strings.Join(list, ",")
}

func weekday(text string) int {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	return slices.Index([]string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}, strings.ToLower(text))
}
