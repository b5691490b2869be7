"""Takes each AWS example through its life. Every step builds on the previous one, and checks the
result through the emulator's API."""

import base64
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from rig import REGION, Example, client, probe_moto, start_moto


def tagged(name: str) -> list[dict]:
    return [{"Name": "tag:stratalog:cluster", "Values": [name]}]


def brokers(name: str) -> dict[str, dict]:
    """Describes the cluster's machines by broker id. Fails on any surplus machine or disk."""
    ec2, found = client("ec2"), {}
    volumes = ec2.describe_volumes(Filters=tagged(name))["Volumes"]
    disks = {volume["Attachments"][0]["InstanceId"]: volume for volume in volumes}
    for reservation in ec2.describe_instances(Filters=tagged(name))["Reservations"]:
        (machine,) = reservation["Instances"]
        if machine["State"]["Name"] == "terminated":
            continue
        label = next(tag["Value"] for tag in machine["Tags"] if tag["Key"] == "Name")
        found[label.split("-")[-1]] = {
            "machine": machine["InstanceId"],
            "type": machine["InstanceType"],
            "address": machine["PrivateIpAddress"],
            "disk": disks[machine["InstanceId"]]["VolumeId"],
            "zone": disks[machine["InstanceId"]]["AvailabilityZone"],
        }
    assert len(found) == len(volumes), (found, volumes)
    return found


def addresses_in_dns(name: str) -> dict[str, str]:
    dns = client("route53")
    (zone,) = [z for z in dns.list_hosted_zones()["HostedZones"] if z["Name"].startswith(name)]
    return {
        re.findall(r"\d+", record["Name"])[0]: record["ResourceRecords"][0]["Value"]
        for record in dns.list_resource_record_sets(HostedZoneId=zone["Id"])["ResourceRecordSets"]
        if record["Type"] == "A"
    }


def egress(group: str) -> set[tuple[str, int, str]]:
    """Returns the protocol, the first port and the destination of each outbound rule."""
    (found,) = client("ec2").describe_security_groups(GroupIds=[group])["SecurityGroups"]
    return {
        (rule["IpProtocol"], rule.get("FromPort"), to.get("CidrIp") or to["GroupId"])
        for rule in found["IpPermissionsEgress"]
        for to in rule["IpRanges"] + rule["UserIdGroupPairs"]
    }


def call_cloud_function(example: Example, broker: str, command: str) -> str:
    """Runs a command with the functions from a machine's user data, and none of its other code."""
    attribute = client("ec2").describe_instance_attribute(
        InstanceId=example.output("machines")[broker], Attribute="userData"
    )
    script = base64.b64decode(attribute["UserData"]["Value"]).decode()
    functions = "\n".join(re.findall(r"^\w+\(\) \{$.*?^\}$", script, re.M | re.S))
    arguments = ["bash", "-euc", f"{functions}\n{command}"]
    return subprocess.check_output(arguments, cwd=example.folder, text=True)


def assert_secret_is_delivered(example: Example) -> None:
    pem = (example.folder / "secure/broker-2/broker.pem").read_text()
    assert json.loads(call_cloud_function(example, "2", "fetch_secrets"))["broker.pem"] == pem
    assert pem.split("PRIVATE KEY-----")[1].split()[1] not in example.state()


def stratalog(example: Example, *arguments: str) -> None:
    subprocess.check_output(["stratalog", *arguments], cwd=example.folder)


def destroy(example: Example, name: str) -> Iterator[str]:
    yield "an unconfirmed destroy deletes nothing"
    s3, ec2, bucket = client("s3"), client("ec2"), example.output("bucket")
    for body in (b"old", b"new"):
        s3.put_object(Bucket=bucket, Key="data/head", Body=body)
    before = example.resource_ids(), brokers(name)
    example.refuses([f"delete all data of {name}"], "destroy")
    assert example.resource_ids() == before[0], before[0] - example.resource_ids()
    assert brokers(name) == before[1]
    assert len(s3.list_object_versions(Bucket=bucket)["Versions"]) == 2

    yield "deleting the module block deletes nothing"
    output = example.apply_without_module()
    assert "apply-confirm_destroy-first" in output and "DeletionProtection" in output, output
    assert {kind for kind, _ in before[0] - example.resource_ids()} <= {"terraform_data"}
    assert brokers(name) == before[1]

    yield "a confirmed destroy leaves only a snapshot of each disk"
    example.apply(confirm_destroy=f"delete all data of {name}")
    example.run("destroy")
    assert example.resource_ids() == set()
    assert brokers(name) == {}
    assert ec2.describe_vpcs(Filters=tagged(name))["Vpcs"] == []
    for listing in (
        s3.list_buckets()["Buckets"],
        client("dynamodb").list_tables()["TableNames"],
        client("iam").list_roles()["Roles"],
        client("route53").list_hosted_zones()["HostedZones"],
        client("secretsmanager").list_secrets()["SecretList"],
        client("elbv2").describe_load_balancers()["LoadBalancers"],
    ):
        assert name not in str(listing), listing
    saved = {s["VolumeId"] for s in ec2.describe_snapshots(Filters=tagged(name))["Snapshots"]}
    assert saved >= {broker["disk"] for broker in before[1].values()}


def minimal(folder: Path) -> Iterator[str]:
    yield "the next apply finishes an interrupted one"
    example = Example(folder)
    # These were the defaults of the first release.
    example.arguments = {"machine_type": "m7i.large", "disk_throughput_mib": 250}
    example.interrupt_apply(at='aws_ebs_volume.data["2"]: Creation complete')
    assert "aws_instance" not in dict(example.resource_ids())
    example.apply()
    first = brokers("events")
    assert [first[broker]["zone"] for broker in "123"] == [REGION + zone for zone in "abc"], first

    # moto drops the tags of a new bucket. The apply after the interruption has restored them.
    yield "a second apply changes nothing, and warns of a disk that outruns its machine"
    assert "m7i.large sustains 81 MB/s" in example.run("plan", "-detailed-exitcode")

    yield "the default machine sustains its disk, and the defaults change no machine or disk"
    example.arguments = {}
    assert "sustains" not in example.run("plan", "-detailed-exitcode")

    yield "the groups let clients reach the brokers, and brokers reach DNS servers"
    clients, servers = (example.output(f"{role}_security_group_id") for role in ("client", "broker"))
    assert egress(clients) == {("tcp", port, servers) for port in (9092, 9292, 9392)}
    assert egress(servers) >= {(protocol, 53, "0.0.0.0/0") for protocol in ("tcp", "udp")}

    yield "a machine finds its disk and its secret, and the state has no key"
    device = call_cloud_function(example, "2", "data_device").strip()
    assert device.endswith("_vol" + first["2"]["disk"].removeprefix("vol-"))
    assert_secret_is_delivered(example)

    yield "growth, an upgrade, a new machine type and a KMS key keep the existing machines"
    arn = client("kms").create_key()["KeyMetadata"]["Arn"]
    uri = f"aws-kms://{arn}?endpoint={os.environ['AWS_ENDPOINT_URL']}"
    stratalog(example, "key", "generate", "master.keys", "--kms", uri)
    for broker in "123":
        shutil.copy(folder / "master.keys", folder / f"secure/broker-{broker}")
    example.arguments |= {"kms_key_ids": [arn], "settings": {"encryption.key.file": "master.keys"}}
    stratalog(example, "secure", "add-broker", "broker-4.events.internal")
    checksum, archive = hashlib.sha256(b"next").hexdigest(), "stratalog-0.0.1-linux-x64.tar.gz"
    (folder / archive).write_bytes(b"next")
    (folder / "SHA256SUMS").write_text(f"{checksum}  {archive}\n")
    stratalog(example, "secure", "renew")
    certificate = client("acm").request_certificate(DomainName="log.example.com")["CertificateArn"]
    edge = {"certificate_arn": certificate, "cidrs": ["192.0.2.0/24"]}
    example.apply(
        broker_count=4, release=archive, machine_type="m7i.2xlarge", edge=edge, nat_gateways=True
    )
    grown = brokers("events")
    assert grown == first | {"4": grown["4"]}
    assert addresses_in_dns("events") == {key: b["address"] for key, b in grown.items()}

    yield "the load balancer reaches every broker"
    group = dict(example.resource_ids())["aws_lb_target_group"]
    health = client("elbv2").describe_target_health(TargetGroupArn=group)
    targets = {(t["Target"]["Id"], t["Target"]["Port"]) for t in health["TargetHealthDescriptions"]}
    assert targets == {(broker["address"], 9392) for broker in grown.values()}

    yield "a machine downloads the new release and the renewed certificate"
    assert_secret_is_delivered(example)
    script = call_cloud_function(example, "2", "fetch_object deploy/broker-2.sh out; cat out")
    key = re.findall(r"RELEASE_KEY=(\S+)", script)[0]
    assert call_cloud_function(example, "2", f"fetch_object {key} out; cat out") == "next"

    yield "a replaced machine keeps its disk and address, and a drained broker is removed"
    replace = '-replace=module.stratalog.aws_instance.broker["2"]'
    example.apply(replace, broker_count=3, drained_brokers=[4])
    machine = example.output("machines")["2"]
    assert machine != grown["2"]["machine"]
    replaced = grown["2"] | {"machine": machine, "type": "m7i.2xlarge"}
    assert brokers("events") == first | {"2": replaced}

    yield from destroy(example, "events")


def existing_network(folder: Path) -> Iterator[str]:
    yield "a VPC without DNS hostnames, a slow disk and a wrong architecture are refused"
    ec2, s3 = client("ec2"), client("s3")
    vpc = ec2.create_vpc(CidrBlock="10.0.0.0/16")["Vpc"]["VpcId"]
    subnets = []
    for index, zone in enumerate("cab"):
        place = {"CidrBlock": f"10.0.{index}.0/24", "AvailabilityZone": REGION + zone}
        subnets.append(ec2.create_subnet(VpcId=vpc, **place)["Subnet"]["SubnetId"])
    example = Example(folder, network_id=vpc, subnet_ids=subnets)
    sentences = ["Enable DNS resolution", "too slow", "machine_type for x86_64"]
    example.refuses(sentences, "plan", disk_type="st1", machine_type="m7g.large")
    ec2.modify_vpc_attribute(VpcId=vpc, EnableDnsHostnames={"Value": True})

    yield "the plan refuses a bucket name that is taken"
    s3.create_bucket(Bucket="used", CreateBucketConfiguration={"LocationConstraint": REGION})
    example.refuses(["The name used is taken"], "plan", bucket_name="used")

    yield "a name that is taken after the plan stops the apply, and another name finishes it"
    example.apply("-target=module.stratalog.module.bucket_probe", bucket_name="taken")
    s3.create_bucket(Bucket="taken", CreateBucketConfiguration={"LocationConstraint": REGION})
    example.refuses(["BucketAlready"], "apply")
    assert brokers("shop") == {}
    assert "Status" not in s3.get_bucket_versioning(Bucket="taken")
    example.apply(bucket_name="shop-records")
    first = brokers("shop")
    assert [first[broker]["zone"] for broker in "123"] == [REGION + zone for zone in "cab"], first

    yield "a second state with the same name is refused"
    copy = folder.with_name("copy")
    shutil.copytree(folder, copy, ignore=shutil.ignore_patterns(".terraform*", "*.tfstate*"))
    second = Example(copy, network_id=vpc, subnet_ids=subnets)
    second.refuses(["A cluster named shop already has disks"], "plan")

    yield "fewer partitions and smaller disks are refused"
    sentences = ["Partitions cannot be reduced", "Disks cannot shrink"]
    example.refuses(sentences, "plan", topics={"orders": {"partitions": 6}}, disk_size_gb=500)

    yield "another bucket and other subnets are refused"
    sentences = ["Changing bucket_name", "Changing subnet_ids"]
    example.refuses(sentences, "plan", bucket_name="other", subnet_ids=subnets[::-1])

    yield "a subnet that is unknown at plan time is refused"
    example.write("late.tf.json", {"resource": {"terraform_data": {"late": {"input": subnets[0]}}}})
    late = ["${terraform_data.late.output}", *subnets[1:]]
    example.refuses(["This plan could replace"], "plan", subnet_ids=late)
    (folder / "late.tf.json").unlink()

    yield "disks grow in place"
    example.apply(disk_size_gb=2000)
    assert brokers("shop") == first
    assert {v["Size"] for v in ec2.describe_volumes(Filters=tagged("shop"))["Volumes"]} == {2000}

    yield from destroy(example, "shop")
    assert len(ec2.describe_subnets(SubnetIds=subnets)["Subnets"]) == 3


def report(scenario: Callable[[Path], Iterator[str]], folder: Path) -> None:
    """Runs a scenario up to its first failure. A scenario yields the name of its next step."""
    steps = scenario(folder)
    step = next(steps)
    while step is not None:
        try:
            following = next(steps, None)
        except Exception:
            print(f"FAIL  {folder.name}: {step}\n{traceback.format_exc()}")
            return
        print(f"ok    {folder.name}: {step}")
        step = following


if __name__ == "__main__":
    scenarios = {"aws-minimal": minimal, "aws-existing-network": existing_network}
    start_moto()
    probe_moto(Path(sys.argv[1], "../aws"))
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: report(scenarios[name], Path(sys.argv[1], name)), sys.argv[2:]))
