{"workers":["worker1"],"seats":{"127.0.0.1:11001":"a"},"lost":{}}
