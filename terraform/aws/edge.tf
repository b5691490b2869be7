# An optional public address for gateways outside the VPC. A Worker trusts only public CAs, so the
# load balancer presents an ACM certificate and opens a second TLS connection to a broker.

locals {
  edge_count = var.edge == null ? 0 : 1
}

resource "aws_security_group" "edge" {
  count       = local.edge_count
  name_prefix = "${var.name}-edge-"
  description = "Load balancer of Stratalog"
  vpc_id      = local.network_id
  tags        = local.tags

  ingress {
    protocol    = "tcp"
    from_port   = 443
    to_port     = 443
    cidr_blocks = var.edge.cidrs
  }

  egress {
    protocol        = "tcp"
    from_port       = local.ports.https
    to_port         = local.ports.https
    security_groups = [aws_security_group.broker.id]
  }
}

resource "aws_lb" "edge" {
  count                            = local.edge_count
  name                             = "stratalog-${var.name}"
  load_balancer_type               = "network"
  subnets                          = local.creates_network ? aws_route_table_association.public[*].subnet_id : var.edge.subnet_ids
  security_groups                  = [aws_security_group.edge[0].id, aws_security_group.client.id]
  enable_cross_zone_load_balancing = true
  tags                             = local.tags
}

resource "aws_lb_target_group" "edge" {
  count       = local.edge_count
  name        = "stratalog-${var.name}"
  vpc_id      = local.network_id
  target_type = "ip"
  protocol    = "TLS"
  port        = local.ports.https
  tags        = local.tags

  # ACLs, connection limits and the audit log use the client's address.
  preserve_client_ip = true

  health_check {
    protocol            = "HTTPS"
    path                = "/readyz"
    interval            = 5
    timeout             = 4
    healthy_threshold   = 2
    unhealthy_threshold = 2
  }
}

resource "aws_lb_target_group_attachment" "edge" {
  for_each         = toset(var.edge == null ? [] : keys(local.brokers))
  target_group_arn = aws_lb_target_group.edge[0].arn
  target_id        = aws_network_interface.broker[each.key].private_ip
  port             = local.ports.https
}

resource "aws_lb_listener" "edge" {
  count             = local.edge_count
  load_balancer_arn = aws_lb.edge[0].arn
  protocol          = "TLS"
  port              = 443
  ssl_policy        = "ELBSecurityPolicy-TLS13-1-2-2021-06"
  certificate_arn   = var.edge.certificate_arn
  tags              = local.tags

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.edge[0].arn
  }
}
