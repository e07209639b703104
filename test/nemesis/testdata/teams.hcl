team "shop" {
  members = ["shop-dev"]
  hosts   = ["shop.test"]
}

team "lab" {
  members    = ["lab-dev"]
  host_paths = ["/srv"]
}
