# Two small machines in different zones run cloudflared. They accept no connections, and read the
# tunnel's token with their role.

resource "aws_ssm_parameter" "tunnel_token" {
  name  = "/stratalog/events/tunnel-token"
  type  = "SecureString"
  value = module.gateway.tunnel_token
}

resource "aws_iam_role" "connector" {
  name = "stratalog-events-connector"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "connector" {
  role = aws_iam_role.connector.name
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "ssm:GetParameter", Resource = aws_ssm_parameter.tunnel_token.arn }]
  })
}

resource "aws_iam_instance_profile" "connector" {
  role = aws_iam_role_policy.connector.role
}

resource "aws_security_group" "connector" {
  name_prefix = "events-connector-"
  vpc_id      = module.stratalog.network_id

  dynamic "egress" {
    for_each = { 443 = "0.0.0.0/0", 7844 = "0.0.0.0/0", 9392 = "10.42.0.0/16" }
    content {
      protocol    = "tcp"
      from_port   = egress.key
      to_port     = egress.key
      cidr_blocks = [egress.value]
    }
  }
}

data "aws_ssm_parameter" "image" {
  name = "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-arm64"
}

resource "aws_instance" "connector" {
  count                  = 2
  ami                    = data.aws_ssm_parameter.image.insecure_value
  instance_type          = "t4g.small"
  subnet_id              = module.stratalog.subnet_ids[count.index]
  vpc_security_group_ids = [aws_security_group.connector.id]
  iam_instance_profile   = aws_iam_instance_profile.connector.name
  tags                   = { Name = "events-connector-${count.index + 1}" }

  user_data = <<-SCRIPT
    #!/bin/bash
    set -eu
    until dnf install -y https://github.com/cloudflare/cloudflared/releases/latest/download/cloudflared-linux-aarch64.rpm; do sleep 10; done
    mkdir -p /etc/cloudflared
    echo ${filebase64("${path.root}/secure/ca.crt")} | base64 -d >/etc/cloudflared/ca.crt
    cat >/etc/cloudflared/run <<'END'
    TUNNEL_TOKEN=$(aws ssm get-parameter --name ${aws_ssm_parameter.tunnel_token.name} --with-decryption --query Parameter.Value --output text)
    export TUNNEL_TOKEN
    exec cloudflared tunnel --no-autoupdate --protocol http2 run
    END
    cat >/etc/systemd/system/cloudflared.service <<'END'
    [Service]
    ExecStart=/bin/sh -e /etc/cloudflared/run
    DynamicUser=yes
    Restart=always
    RestartSec=5
    StandardError=journal+console
    [Install]
    WantedBy=multi-user.target
    END
    systemctl enable --now cloudflared
  SCRIPT

  metadata_options {
    http_tokens = "required"
  }

  # A new image would replace both connectors at once.
  lifecycle {
    ignore_changes = [ami]
  }
}
