# Runs `stratalog key` and a broker against moto. Usage: aws.py STRATALOG DIRECTORY
import logging
import subprocess
import sys

import boto3
from moto.server import ThreadedMotoServer

stratalog, work = sys.argv[1:]
keys = f"{work}/master.keys"
logging.getLogger("werkzeug").setLevel(logging.ERROR)
server = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
server.start()
endpoint = "http://%s:%d" % server.get_host_and_port()
kms = boto3.client("kms", endpoint_url=endpoint, region_name="eu-west-1")
arn = kms.create_key()["KeyMetadata"]["Arn"]


def check(name, expected, *words):
    """Runs a command until it prints `expected` or exits."""
    with subprocess.Popen(
        [stratalog, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        found = any(expected in line for line in process.stdout)
        process.terminate()
        process.communicate()
    print("ok" if found else "FAIL", name)


start = ["start", "--data-dir", f"{work}/data", "--set", f"encryption.key.file={keys}"]
start += ["--kafka", "127.0.0.1:0", "--http", "127.0.0.1:0"]
uri = f"aws-kms://{arn}?endpoint={endpoint}"
unknown = f"aws-kms://{arn[:-12]}000000000000?endpoint={endpoint}"
check("key generate", "created key", "key", "generate", keys, "--kms", uri)
check("a broker starts", "ready kafka=", *start)
check("an unknown key is refused", "NotFoundException", "key", "rotate", keys, "--kms", unknown)
check("key rotate", "activated key", "key", "rotate", keys)
check("a broker starts after the rotation", "ready kafka=", *start)
server.stop()
check("a broker reports an unreachable KMS", "check the network", *start)
