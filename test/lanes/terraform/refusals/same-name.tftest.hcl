# refused: A cluster named events already has disks
run "same_name" {
  command = plan

  override_data {
    target = data.aws_ebs_volumes.same_name
    values = { ids = ["vol-1"] }
  }
}
