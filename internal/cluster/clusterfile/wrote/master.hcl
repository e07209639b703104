plugin "allocator" "drf" {
  $USER
  config { record_usage = true }
}

plugin "authorizer" "opa" {
  $USER
  config { shared = true }
}

#when network
plugin "hook" "cluster" {
  $USER
  config { range = $RANGE }
}
