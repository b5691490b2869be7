# The VPC, unless the caller has one. Its subnets are private and reach AWS through VPC endpoints.

# The state of a zone is ignored, so that an outage does not move the brokers.
data "aws_availability_zones" "region" {
  # This zone of us-east-1 has no Nitro machines.
  exclude_zone_ids = ["use1-az3"]

  filter {
    name   = "zone-type"
    values = ["availability-zone"]
  }
}

data "aws_vpc" "existing" {
  count = local.creates_network ? 0 : 1
  id    = var.network_id
}

data "aws_subnet" "existing" {
  count = local.creates_network ? 0 : length(var.subnet_ids)
  id    = var.subnet_ids[count.index]
}

locals {
  creates_network = var.subnet_ids == null
  default_zones   = [for index, zone in sort(data.aws_availability_zones.region.names) : zone if index < 3]
  zones           = local.creates_network ? coalesce(var.zones, local.default_zones) : data.aws_subnet.existing[*].availability_zone
  subnet_count    = local.creates_network ? try(length(var.zones), 3) : 0

  network_id = local.creates_network ? aws_vpc.cluster[0].id : var.network_id
  subnet_ids = local.creates_network ? aws_subnet.private[*].id : var.subnet_ids

  endpoint_services = concat(["secretsmanager"], var.session_manager ? ["ssm", "ssmmessages"] : [], local.uses_kms ? ["kms"] : [])
}

resource "aws_vpc" "cluster" {
  count                = local.creates_network ? 1 : 0
  cidr_block           = var.network_cidr
  enable_dns_hostnames = true
  tags                 = local.tags
  depends_on           = [terraform_data.checks]
}

resource "aws_subnet" "private" {
  count             = local.subnet_count
  vpc_id            = local.network_id
  availability_zone = element(local.zones, count.index)
  cidr_block        = cidrsubnet(var.network_cidr, 4, count.index)
  tags              = merge(local.tags, { Name = "${var.name}-private-${count.index + 1}" })
}

resource "aws_route_table" "private" {
  count  = local.subnet_count
  vpc_id = local.network_id
  tags   = merge(local.tags, { Name = "${var.name}-private-${count.index + 1}" })
}

resource "aws_route_table_association" "private" {
  count          = local.subnet_count
  subnet_id      = aws_subnet.private[count.index].id
  route_table_id = aws_route_table.private[count.index].id
}

resource "aws_vpc_endpoint" "s3" {
  count           = local.creates_network ? 1 : 0
  vpc_id          = local.network_id
  service_name    = "com.amazonaws.${var.region}.s3"
  route_table_ids = aws_route_table_association.private[*].route_table_id
  tags            = local.tags
}

resource "aws_vpc_endpoint" "service" {
  for_each            = toset(local.creates_network ? local.endpoint_services : [])
  vpc_id              = local.network_id
  service_name        = "com.amazonaws.${var.region}.${each.key}"
  vpc_endpoint_type   = "Interface"
  private_dns_enabled = true
  subnet_ids          = local.subnet_ids
  security_group_ids  = aws_security_group.endpoint[*].id
  tags                = local.tags
}

resource "aws_security_group" "endpoint" {
  count       = local.creates_network ? 1 : 0
  name_prefix = "${var.name}-endpoint-"
  description = "VPC endpoints of Stratalog"
  vpc_id      = local.network_id
  tags        = local.tags

  ingress {
    protocol    = "tcp"
    from_port   = 443
    to_port     = 443
    cidr_blocks = [var.network_cidr]
  }
}

# Public subnets exist only for the load balancer and the NAT gateways.
locals {
  has_public_subnets = local.creates_network && (var.edge != null || var.nat_gateways)
  nat_count          = var.nat_gateways ? local.subnet_count : 0
}

resource "aws_internet_gateway" "public" {
  count  = local.has_public_subnets ? 1 : 0
  vpc_id = local.network_id
  tags   = local.tags
}

resource "aws_subnet" "public" {
  count             = local.has_public_subnets ? local.subnet_count : 0
  vpc_id            = local.network_id
  availability_zone = element(local.zones, count.index)
  cidr_block        = cidrsubnet(var.network_cidr, 4, 8 + count.index)
  tags              = merge(local.tags, { Name = "${var.name}-public-${count.index + 1}" })
}

resource "aws_route_table" "public" {
  count  = local.has_public_subnets ? 1 : 0
  vpc_id = local.network_id
  tags   = merge(local.tags, { Name = "${var.name}-public" })

  route {
    cidr_block = "0.0.0.0/0"
    gateway_id = aws_internet_gateway.public[0].id
  }
}

resource "aws_route_table_association" "public" {
  count          = length(aws_subnet.public)
  subnet_id      = aws_subnet.public[count.index].id
  route_table_id = aws_route_table.public[0].id
}

resource "aws_eip" "nat" {
  count  = local.nat_count
  domain = "vpc"
  tags   = local.tags
}

resource "aws_nat_gateway" "zone" {
  count         = local.nat_count
  allocation_id = aws_eip.nat[count.index].id
  subnet_id     = aws_route_table_association.public[count.index].subnet_id
  tags          = local.tags
}

resource "aws_route" "nat" {
  count                  = local.nat_count
  route_table_id         = aws_route_table.private[count.index].id
  destination_cidr_block = "0.0.0.0/0"
  nat_gateway_id         = aws_nat_gateway.zone[count.index].id
}
