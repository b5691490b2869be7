# Shuts down a file system and discards unwritten data, like a power cut.
# EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN are both _IOR('X', 125, __u32); 2 leaves the log unflushed.
import fcntl
import os
import struct
import sys

GOING_DOWN = (2 << 30) | (4 << 16) | (ord('X') << 8) | 125
NO_LOG_FLUSH = 2

fd = os.open(sys.argv[1], os.O_RDONLY)
fcntl.ioctl(fd, GOING_DOWN, struct.pack('I', NO_LOG_FLUSH))
