"""Runs moto on loopback, and drives Terraform in the folder of an example."""

import json
import logging
import os
import signal
import subprocess
from pathlib import Path

import boto3
from moto.ec2.models.instances import Instance
from moto.server import ThreadedMotoServer

REGION = "eu-west-1"
PROVIDER = {"s3_use_path_style": True, "skip_metadata_api_check": True, "max_retries": 2}


def release_interfaces_on_termination() -> None:
    """Adds a behaviour of EC2 that moto lacks: a terminated machine frees its interfaces."""
    terminate = Instance.terminate

    def terminate_and_release(machine: Instance):
        previous_state = terminate(machine)
        for interface in machine.nics.values():
            interface.instance, interface.attachment_id, interface.status = None, None, "available"
        return previous_state

    Instance.terminate = terminate_and_release


def start_moto() -> None:
    """Starts the emulator, and points this process and its children at it."""
    for name in list(os.environ):
        if name.startswith("AWS_") or name.lower().endswith("_proxy"):
            del os.environ[name]
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    release_interfaces_on_termination()
    server = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
    server.start()
    url = f"http://127.0.0.1:{server.get_host_and_port()[1]}"
    os.environ.update(
        AWS_ENDPOINT_URL=url,
        AWS_ACCESS_KEY_ID="tests",
        AWS_SECRET_ACCESS_KEY="tests",
        AWS_DEFAULT_REGION=REGION,
        AWS_EC2_METADATA_DISABLED="true",
        AWS_CONFIG_FILE=os.devnull,
        AWS_SHARED_CREDENTIALS_FILE=os.devnull,
        # S3 Control prefixes the host with the account. The proxy keeps every host on loopback.
        HTTP_PROXY=url,
        HTTPS_PROXY=url,
        NO_PROXY="127.0.0.1",
    )


def probe_moto(module: Path) -> None:
    """Sends the module's request for the bucket's name to the emulator."""
    probe = {"url": os.environ["AWS_ENDPOINT_URL"] + "/${local.bucket_name}"}
    (module / "probe_override.tf.json").write_text(json.dumps({"module": {"bucket_probe": probe}}))


def client(service: str):
    return boto3.Session().client(service)


class Example:
    """An example whose module takes further arguments from an override file."""

    def __init__(self, folder: Path, **variables) -> None:
        self.folder = folder
        self.arguments: dict = {}
        release = next(folder.glob("*.tar.gz")).name
        self.write("terraform.tfvars.json", {"release": release, **variables})
        self.write("all.tf.json", {"output": {"all": {"value": "${module.stratalog}"}}})
        self.run("init")

    def write(self, name: str, value: dict) -> None:
        (self.folder / name).write_text(json.dumps(value))

    def start(self, command: str, *flags: str, **arguments) -> subprocess.Popen:
        module = {"stratalog": self.arguments | arguments}
        self.write("override.tf.json", {"provider": {"aws": PROVIDER}, "module": module})
        if command in ("apply", "destroy"):
            flags = ("-auto-approve", "-parallelism=30", *flags)
        return subprocess.Popen(
            ["terraform", command, "-no-color", *flags],
            cwd=self.folder,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
        )

    def run(self, command: str, *flags: str) -> str:
        process = self.start(command, *flags)
        output = process.communicate()[0]
        assert process.returncode == 0, output[-6000:]
        return output

    def apply(self, *flags: str, **arguments) -> str:
        """Applies the arguments, and keeps them for later commands."""
        self.arguments |= arguments
        return self.run("apply", *flags)

    def refuses(self, sentences: list[str], command: str, *flags: str, **arguments) -> None:
        """Expects the command to fail with all sentences. The arguments are not kept."""
        process = self.start(command, *flags, **arguments)
        output = process.communicate()[0]
        assert process.returncode == 1, output[-6000:]
        errors = " ".join(output[output.index("Error:") :].split())
        for sentence in sentences:
            assert sentence in errors, f"{sentence!r} is not in {errors[:6000]}"

    def apply_without_module(self) -> str:
        """Applies a configuration that has only the provider, and returns the output."""
        empty = self.folder / "empty"
        empty.mkdir()
        provider = {"region": REGION, **PROVIDER}
        (empty / "main.tf.json").write_text(json.dumps({"provider": {"aws": provider}}))
        for name in (".terraform", ".terraform.lock.hcl"):
            (empty / name).symlink_to(self.folder / name)
        arguments = ["terraform", "apply", "-no-color", "-auto-approve", "-parallelism=30"]
        arguments.append("-state=../terraform.tfstate")
        result = subprocess.run(arguments, cwd=empty, text=True, capture_output=True)
        return " ".join((result.stdout[-2000:] + result.stderr).split())

    def interrupt_apply(self, at: str) -> None:
        """Presses Ctrl-C at the first line of progress that contains the text."""
        process = self.start("apply")
        seen = ""
        for line in process.stdout:
            seen += line
            if at in line:
                process.send_signal(signal.SIGINT)
                break
        seen += process.communicate()[0]
        assert process.returncode != 0 and "Interrupt received" in seen, seen[-6000:]

    def state(self) -> str:
        return (self.folder / "terraform.tfstate").read_text()

    def output(self, name: str):
        return json.loads(self.state())["outputs"]["all"]["value"][name]

    def resource_ids(self) -> set[tuple[str, str]]:
        return {
            (resource["type"], instance["attributes"]["id"])
            for resource in json.loads(self.state())["resources"]
            if resource["mode"] == "managed"
            for instance in resource["instances"]
        }
