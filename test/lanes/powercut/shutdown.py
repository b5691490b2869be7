# Shuts down file systems and discards unwritten data, like a power cut.
# EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN are both _IOR('X', 125, __u32); 2 leaves the log unflushed.
import fcntl
import os
import struct
import sys

GOING_DOWN = (2 << 30) | (4 << 16) | (ord('X') << 8) | 125
NO_LOG_FLUSH = 2

for fd in [os.open(path, os.O_RDONLY) for path in sys.argv[1:]]:
    fcntl.ioctl(fd, GOING_DOWN, struct.pack('I', NO_LOG_FLUSH))
